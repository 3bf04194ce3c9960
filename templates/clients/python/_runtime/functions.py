"""The application's sources and sinks: their parameters, their types, and how to call them."""

import contextlib
import datetime
import decimal
import enum
import functools
import inspect
import types
import typing
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any
from uuid import UUID

from .codec import Codec, Encoded, InvalidValue, codec_for
from .drivers import Driver, SyncDriver, logger, run
from .keys import Arguments, Keys, Row, binder

# A parameter of such a type selects data. Other types are context, such as a database connection.
DATA_TYPES = (str, bytes, int, float, list, tuple, set, dict, UUID, enum.Enum, datetime.date, decimal.Decimal)
VARIADIC = (inspect.Parameter.VAR_POSITIONAL, inspect.Parameter.VAR_KEYWORD)


class Function:
    """A function of the application. The client supplies the parameters in `supplied`; the others are context."""

    def __init__(self, function: Callable[..., Any], keys: Keys[...], supplied: Sequence[str]) -> None:
        self.function, self.keys, self.signature = function, keys, inspect.signature(function)
        self.bind = binder(self.signature)
        self.name = f"`{getattr(function, '__qualname__', function)}`"
        forms = function, inspect.unwrap(function), type(function).__call__
        self.is_async = any(map(inspect.iscoroutinefunction, forms))
        for name in supplied:
            if name not in self.signature.parameters:
                raise TypeError(f"{self.name} needs a parameter `{name}` to work for `{keys.name}`")
        self.context = [parameter for name, parameter in self.signature.parameters.items() if name not in supplied]
        self.required = [one.name for one in self.context if one.default is one.empty and one.kind not in VARIADIC]

    def hint(self, name: str) -> Any:
        """One annotation. Resolving all of them would fail on a name that is imported only for type checkers."""
        is_result = name == "return"
        annotation = self.signature.return_annotation if is_result else self.signature.parameters[name].annotation
        if annotation is inspect.Signature.empty and is_result:
            raise TypeError(f"{self.name} needs a return annotation, which is the type of the cached values")
        names = getattr(inspect.unwrap(self.function), "__globals__", {})
        holder = types.SimpleNamespace(__annotations__={name: annotation})
        return typing.get_type_hints(holder, names, include_extras=is_result)[name]

    def check(self, driver: Driver, context: Arguments) -> None:
        """Raises a `TypeError` if the function cannot be called. That should not depend on a hit or a miss."""
        if self.is_async and isinstance(driver, SyncDriver):
            raise TypeError(f"{self.name} is async, so synchronous code cannot use `{self.keys.name}`")
        if self.required and (missing := [name for name in self.required if name not in context]):
            raise TypeError(f"{self.name} needs `{missing[0]}`: write `{self.keys.name}.using({missing[0]}=...)`")

    async def call(self, driver: Driver, arguments: Arguments) -> Any:
        """Calls the function with those of the arguments that it has parameters for."""
        bound = self.signature.bind_partial()
        bound.arguments.update((name, arguments[name]) for name in self.signature.parameters if name in arguments)
        return await driver.call(functools.partial(self.function, *bound.args, **bound.kwargs), self.is_async)

    def wrap(self, work: Callable[[Driver, Arguments], Coroutine[Any, Any, Any]]) -> Any:
        """A function with the same signature that runs `work` instead. It is async if the original is."""
        cache = self.keys.deployment

        async def async_wrapper(*args: Any, **kwargs: Any) -> Any:
            return await work(cache.async_driver, self.bind(args, kwargs))

        def sync_wrapper(*args: Any, **kwargs: Any) -> Any:
            return run(work(cache.sync_driver, self.bind(args, kwargs)))

        return functools.wraps(self.function)(async_wrapper if self.is_async else sync_wrapper)


def first_parameter(function: Callable[..., Any], keys: Keys[...], purpose: str) -> str:
    names = [name for name in inspect.signature(function).parameters if name not in ("self", "cls")]
    if not names or names[0] in keys.parameters:
        raise TypeError(f"the first parameter of `{getattr(function, '__qualname__', function)}` must be {purpose}")
    return names[0]


def is_data(hint: Any) -> bool:
    origin = typing.get_origin(hint) or getattr(hint, "__supertype__", hint)
    if origin in (typing.Union, types.UnionType):
        return any(map(is_data, typing.get_args(hint)))
    is_class = isinstance(origin, type) and (issubclass(origin, DATA_TYPES) or hasattr(origin, "model_fields"))
    return is_class or origin in (typing.Literal, Sequence, Mapping)


class Source(Function):
    """Loads one entry."""

    def __init__(self, function: Callable[..., Any], keys: Keys[...], encoding: str, batch: str | None = None) -> None:
        super().__init__(function, keys, [batch] if batch else keys.parameters)
        self._encoding, self._has_warned = encoding, False
        for parameter in self.context:
            with contextlib.suppress(NameError):
                if parameter.kind in VARIADIC or is_data(self.hint(parameter.name)):
                    raise self._not_in_key(parameter.name)

    def _not_in_key(self, name: str) -> TypeError:
        problem = f"`{name}` of {self.name} is not in the key of `{self.keys.name}`"
        return TypeError(f"{problem}, so callers would get each other's values: add it to `key` in the spec")

    def check(self, driver: Driver, context: Arguments) -> None:
        super().check(driver, context)
        for parameter in self.context:  # It may have no annotation.
            if isinstance(context.get(parameter.name), DATA_TYPES):
                raise self._not_in_key(parameter.name)

    def encode(self, value: Any, key: str) -> Encoded:
        encoded = self.codec.encode(value, f"what {self.name} returned for {key}")
        if encoded.retyped and not self._has_warned:
            self._has_warned = True
            logger.warning("%s: %s; give it a more exact return type", self.name, encoded.retyped)
        return encoded

    @functools.cached_property
    def codec(self) -> Codec:
        """Not before the first call: the annotation may name a class that is defined later."""
        return codec_for(self.value_type(), self._encoding)

    def value_type(self) -> Any:
        return self.hint("return")

    def chunks(self, items: list[Any]) -> list[list[Any]]:
        """Splits the keys into those for one call."""
        return [[item] for item in items]

    async def load(self, driver: Driver, rows: list[Row], context: Arguments) -> list[Any]:
        return [await self.call(driver, context | dict(zip(self.keys.parameters, rows[0], strict=True)))]


class BatchSource(Source):
    """Loads many entries in one call."""

    def __init__(self, function: Callable[..., Any], keys: Keys[...], encoding: str) -> None:
        self.parameter = first_parameter(function, keys, "a list of keys")
        super().__init__(function, keys, encoding, self.parameter)

    def value_type(self) -> Any:
        arguments = typing.get_args(self.hint("return"))
        if len(arguments) != 2:
            raise TypeError(f"{self.name} needs a return annotation such as `dict[int, Profile]`")
        return typing.Optional[arguments[1]]  # noqa: UP045

    def chunks(self, items: list[Any]) -> list[list[Any]]:
        return [items] if items else []

    async def load(self, driver: Driver, rows: list[Row], context: Arguments) -> list[Any]:
        wanted = [row[0] for row in rows] if len(self.keys.parameters) == 1 else rows
        values = await self.call(driver, context | {self.parameter: list(wanted)})
        if not isinstance(values, Mapping):
            raise InvalidValue(f"{self.name} returned a {type(values).__name__}, not a dict")
        # With keys of the wrong type, every entry would be cached as missing.
        for key in values.keys() - set(wanted):
            raise InvalidValue(f"{self.name} returned the key {key!r}, but was asked for keys such as {wanted[0]!r}")
        return [values.get(key) for key in wanted]


class Sink(Function):
    """Saves one value, which is its first parameter."""

    def __init__(self, function: Callable[..., Any], keys: Keys[...], *supplied: str) -> None:
        self.value = first_parameter(function, keys, "the value")
        super().__init__(function, keys, [self.value, *supplied, *keys.parameters])

    async def save(self, driver: Driver, value: Any, row: Row, others: Arguments) -> Any:
        return await self.call(driver, others | {self.value: value} | dict(zip(self.keys.parameters, row, strict=True)))

    async def protect(self, driver: Driver, work: Callable[[Driver], Coroutine[Any, Any, Any]]) -> Any:
        """Runs `work`, which calls this function. Cancelling cannot stop a thread, so then all of it runs there."""
        if self.is_async:
            return await work(driver)
        return await driver.call(lambda: run(work(driver.deployment.sync_driver)), is_async=False)
