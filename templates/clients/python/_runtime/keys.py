"""Keys and their parameters."""

import inspect
import operator
from collections.abc import Callable, Sequence
from typing import Any, Generic, ParamSpec
from urllib.parse import quote
from uuid import UUID

from .deployment import Deployment
from .drivers import milliseconds

P = ParamSpec("P")
Arguments = dict[str, Any]
Row = tuple[Any, ...]  # the parameters of one key, in their order
# Versions must expire even if their entries do not.
LONGEST_VERSION_SECONDS = 30 * 86400


def str_text(value: str) -> str:
    if not isinstance(value, str):
        raise _wrong_type(value, "a str; declare it as `{name:int}` or `{name:uuid}` for those")
    return quote(value, safe="")


def int_text(value: int) -> str:
    if not isinstance(value, int):
        raise _wrong_type(value, "an int")
    return int.__repr__(value)  # Also for a bool or an IntEnum.


def uuid_text(value: UUID) -> str:
    if not isinstance(value, UUID):
        raise _wrong_type(value, "a UUID")
    return str(value)


def _wrong_type(value: object, expected: str) -> TypeError:
    return TypeError(f"a parameter is a {type(value).__name__}, but the spec declares {expected}")


def binder(signature: inspect.Signature) -> Callable[[Sequence[Any], Arguments], Arguments]:
    """A function that gives each argument its name. `Signature.bind` alone would make a hit a tenth slower."""
    names = set(signature.parameters)
    positional = [name for name, one in signature.parameters.items() if one.kind <= one.POSITIONAL_OR_KEYWORD]

    def bind(args: Sequence[Any], kwargs: Arguments) -> Arguments:
        named = dict(zip(positional, args, strict=False), **kwargs)
        if len(args) + len(kwargs) == len(names) and named.keys() == names:
            return named
        bound = signature.bind(*args, **kwargs)
        bound.apply_defaults()
        return bound.arguments

    return bind


class Keys(Generic[P]):
    """Keys of one form: `key(...)` makes one. `ttl` is in seconds."""

    def __init__(self, name: str, deployment: Deployment, key: Callable[P, str], ttl: int | None) -> None:
        self.name, self.deployment, self.key, self.ttl = name, deployment, key, ttl
        self.parameters, self._bind = tuple(inspect.signature(key).parameters), binder(inspect.signature(key))

    def _row(self, args: Sequence[Any], kwargs: dict[str, Any]) -> Row:
        try:
            return self._row_from(self._bind(args, kwargs))
        except TypeError as error:
            raise TypeError(f"`{self.name}` takes ({', '.join(self.parameters)}): {error}") from None

    def _row_from(self, arguments: Arguments) -> Row:
        return tuple(map(arguments.__getitem__, self.parameters))


def version_lifetime(keys: Keys[...]) -> int:
    """How many milliseconds a version lives: longer than its entries."""
    return milliseconds((keys.ttl or LONGEST_VERSION_SECONDS) + keys.deployment.lease)


def projection(keyspace: Keys[...], tag: Keys[...]) -> Callable[[Row], Row]:
    """A function that picks the parameters of a tag from those of an entry."""
    if tag.parameters == keyspace.parameters[: len(tag.parameters)]:
        return operator.itemgetter(slice(len(tag.parameters)))
    positions = [keyspace.parameters.index(name) for name in tag.parameters]
    return lambda row: tuple(row[position] for position in positions)
