"""The public classes: one for each strategy. A method that ends in `_sync` is the same for code without asyncio."""

import abc
import contextlib
import copy
import dataclasses
import functools
import typing
from collections.abc import Callable, Iterable
from typing import Any, Self, TypeVar

from .codec import DECODE_ERRORS, Codec, InvalidValue, codec_for
from .deployment import Deployment
from .drivers import CacheDown, Driver, SyncDriver, logger, run
from .entries import Entries
from .functions import BatchSource, Function, Sink, Source
from .housekeeper import Invalidation
from .keys import Arguments, Keys, P, Row, projection
from .loader import Loader
from .queue import Queue
from .tags import Invalidates
from .updates import Update

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
# Keys per round trip and per call of a batch source. Many more would take too much of the time budget.
BATCH_SIZE = 500


class Reader(Keys[P]):
    """Cached entries that can be read. `options` are the fields of `Entries`."""

    def __init__(
        self,
        name: str,
        deployment: Deployment,
        key: Callable[P, str],
        ttl: int | None,
        wait: bool = False,
        queue: str | None = None,
        **options: Any,
    ) -> None:
        super().__init__(name, deployment, key, ttl)
        self._entries = Entries(self, queue=Queue(queue, self) if queue else None, **options)
        self.stats, self._wait, self._functions, self._context = self._entries.stats, wait, Functions(), Arguments()

    async def peek(self, kind: type[T], /, *args: P.args, **kwargs: P.kwargs) -> T | None:
        """The cached value, or None. It loads nothing."""
        return await self._peek(self.deployment.async_driver, kind, self._row(args, kwargs))

    def peek_sync(self, kind: type[T], /, *args: P.args, **kwargs: P.kwargs) -> T | None:
        return run(self._peek(self.deployment.sync_driver, kind, self._row(args, kwargs)))

    async def _peek(self, driver: Driver, kind: type[T], row: Row) -> T | None:
        found, _ = await self._entries.find(driver, [row], codec_for(typing.cast(Any, kind), self._entries.encoding))
        return found.get(row)


@dataclasses.dataclass
class Functions:
    """What the application has registered for a keyspace."""

    source: Source | None = None
    batch_source: BatchSource | None = None
    sink: Sink | None = None

    def register(self, role: str, function: Function) -> None:
        if earlier := getattr(self, role):
            raise TypeError(f"`{function.keys.name}` already has a {role}, {earlier.name}; {function.name} is a second")
        if isinstance(function, Source) and (other := self.source or self.batch_source):
            with contextlib.suppress(NameError):  # The class may be defined later.
                if typing.Optional[function.value_type()] != typing.Optional[other.value_type()]:  # noqa: UP045
                    raise TypeError(f"{other.name} and {function.name} must return values of the same type")
        setattr(self, role, function)


class CacheAside(Reader[P], Invalidates[P]):
    """Entries that are loaded on a miss. `invalidate` and `changing` are for one of them."""

    def source(self, load: F) -> F:
        """Decorates the function that reads the database. Its return annotation is the type of the values.

        It needs the parameters of the key, by name. Others are context, such as a connection. The result has the same
        signature, and uses the cache.
        """
        source = Source(load, self, self._entries.encoding)
        self._functions.register("source", source)
        cached: F = source.wrap(lambda driver, named: self._get(driver, source, self._row_from(named), named))
        return cached

    def batch_source(self, load: F) -> F:
        """Decorates a function from a list of keys to a dict of those that exist. The result uses the cache."""
        source = BatchSource(load, self, self._entries.encoding)
        self._functions.register("batch_source", source)
        cached: F = source.wrap(lambda driver, named: self._get_many(driver, source, named[source.parameter], named))
        return cached

    def using(self, /, **context: Any) -> Self:
        """The same keyspace, with more arguments for its sources and its sink: `using(db=db).get(42)`."""
        functions = filter(None, [self._functions.source, self._functions.batch_source, self._functions.sink])
        for name in context.keys() - {parameter.name for function in functions for parameter in function.context}:
            raise TypeError(f"no source or sink of `{self.name}` has the context parameter `{name}`")
        other = copy.copy(self)
        other._context = self._context | context
        return other

    async def get(self, /, *args: P.args, **kwargs: P.kwargs) -> Any:
        """The cached value, or else what the source returns."""
        return await self._get(self.deployment.async_driver, self._source(), self._row(args, kwargs), self._context)

    def get_sync(self, /, *args: P.args, **kwargs: P.kwargs) -> Any:
        return run(self._get(self.deployment.sync_driver, self._source(), self._row(args, kwargs), self._context))

    async def get_many(self, keys: Iterable[T]) -> dict[T, Any]:
        """The values that are not None, in the order of `keys`. A key with several parameters is a tuple."""
        return await self._get_many(self.deployment.async_driver, self._source(batch=True), keys, self._context)

    def get_many_sync(self, keys: Iterable[T]) -> dict[T, Any]:
        return run(self._get_many(self.deployment.sync_driver, self._source(batch=True), keys, self._context))

    def _source(self, batch: bool = False) -> Source:
        one, many = self._functions.source, self._functions.batch_source
        if source := (many or one if batch else one or many):
            return source
        raise TypeError(f"`{self.name}` has no source: decorate a function with `@{self.name}.source`")

    def _invalidation(self, row: Row) -> Invalidation:
        return Invalidation(self._entries.keys.key(*row) + "#version", self._wait)

    async def _get(self, driver: Driver, source: Source, row: Row, context: Arguments) -> Any:
        return (await self._get_rows(driver, source, [row], context))[row]

    async def _get_many(self, driver: Driver, source: Source, keys: Iterable[T], context: Arguments) -> dict[T, Any]:
        if isinstance(keys, str):
            raise TypeError(f"`{self.name}` needs a list of keys, not a str")
        unique: list[Any] = list(dict.fromkeys(keys))
        if unique and len(self.parameters) != 1 and not isinstance(unique[0], tuple):
            raise TypeError(f"each key of `{self.name}` is a tuple: ({', '.join(self.parameters)})")
        rows, found = list(zip(unique, strict=True)) if len(self.parameters) == 1 else unique, dict[Row, Any]()
        for start in range(0, len(rows), BATCH_SIZE):
            found |= await self._get_rows(driver, source, rows[start : start + BATCH_SIZE], context)
        values = map(found.__getitem__, rows)
        return {key: value for key, value in zip(unique, values, strict=True) if value is not None}

    async def _get_rows(self, driver: Driver, source: Source, rows: list[Row], context: Arguments) -> dict[Row, Any]:
        source.check(driver, context)
        found, misses = await self._entries.find(driver, rows, source.codec)
        if misses:
            found |= await Loader(self._entries, driver, source, context).fill(misses)
        return found


class PartialCacheAside(CacheAside[P]):
    """A cached hash whose fields can be changed."""

    def updating(self, /, *args: P.args, **kwargs: P.kwargs) -> Update:
        """Like `changing`, but gives a dict. Put each changed field into it, and the entry needs no new load."""
        row = self._row(args, kwargs)
        return Update(self._entries, row, self._source().codec, self._invalidation(row))


class Writer(CacheAside[P]):
    """What write-through and write-behind share."""

    async def put(self, value: Any, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Writes a value. With write-behind, it may or may not be in the queue after `CacheDown`."""
        await self._put(self.deployment.async_driver, value, self._row(args, kwargs), self._context)

    def put_sync(self, value: Any, /, *args: P.args, **kwargs: P.kwargs) -> None:
        run(self._put(self.deployment.sync_driver, value, self._row(args, kwargs), self._context))

    @abc.abstractmethod
    async def _put(self, driver: Driver, value: Any, row: Row, context: Arguments) -> Any: ...

    def _sink(self) -> Sink:
        if not self._functions.sink:
            raise TypeError(f"`{self.name}` has no sink: decorate a function with `@{self.name}.sink`")
        return self._functions.sink


class WriteThrough(Writer[P]):
    """Entries that are written to the database and the cache."""

    def sink(self, save: F) -> F:
        """Decorates `save(value, key parameters..., context...)`, which must commit. The result updates the cache."""
        sink = Sink(save, self)
        self._functions.register("sink", sink)
        cached: F = sink.wrap(lambda driver, named: self._put(driver, named[sink.value], self._row_from(named), named))
        return cached

    async def _put(self, driver: Driver, value: Any, row: Row, context: Arguments) -> Any:
        sink, source = self._sink(), self._source()
        sink.check(driver, context)
        source.check(driver, context)

        async def save(driver: Driver) -> Any:
            change, has_failed = self._change(row), True
            await change.begin(driver)
            try:
                result, has_failed = await sink.save(driver, value, row, context), False
                return result
            finally:
                await change.end(driver, has_failed)

        result = await sink.protect(driver, save)
        await self._get(driver, source, row, context)  # Only the database knows which of two racing writers won.
        return result


class PartialWriteThrough(WriteThrough[P], PartialCacheAside[P]):
    """A write-through hash whose fields can be changed."""


class WriteBehind(Writer[P]):
    """Entries whose writes wait in a queue until `flush` or `changing` has saved them."""

    def __init__(self, name: str, deployment: Deployment, key: Callable[P, str], ttl: int | None, **options: Any):
        super().__init__(name, deployment, key, ttl, **options)
        self._queue = typing.cast(Queue, self._entries.queue)
        for tag in self._entries.tags:
            tag.drains.append(functools.partial(self._drain_tag, tag))

    def sink(self, save: F) -> F:
        """Decorates `save(value, revision, key parameters...)`, which must ignore revisions that are not newer."""
        sink = Sink(save, self, "revision")
        for name in sink.required:
            raise TypeError(f"{sink.name} runs long after `put`, so it cannot take `{name}` from the caller")
        self._functions.register("sink", sink)
        return save

    async def flush(self) -> int:
        """Saves the queued writes, and returns their number. What fails is logged, and stays in the queue."""
        return await self._flush(self.deployment.async_driver)

    def flush_sync(self) -> int:
        return run(self._flush(self.deployment.sync_driver))

    async def _put(self, driver: Driver, value: Any, row: Row, context: Arguments) -> None:
        subject = f"the value for {self._entries.keys.key(*row)}"
        encoded = self._source().codec.encode(value, subject)
        if encoded.retyped:
            raise InvalidValue(f"in {subject}, {encoded.retyped}; give the source a more exact return type")
        try:
            await self._queue.put(driver, row, self._entries.encoding, encoded.body, self._wait)
        finally:
            self.deployment.housekeeper.record_change(self._invalidation(row).version)

    async def _flush(self, driver: Driver) -> int:
        self._sink().check(driver, {})
        self._source()
        saved = 0
        try:
            for field in await self._queue.fields(driver):
                try:
                    save = functools.partial(self._queue.try_save, field=field, save=self._save)
                    saved += bool(await self._sink().protect(driver, save))
                except CacheDown:
                    raise
                except Exception:  # noqa: BLE001
                    self.stats.errors += 1
                    logger.exception("cannot save the write %s in %s", field.decode(errors="replace"), self._queue.key)
        except CacheDown:
            self.stats.errors += 1
        return saved

    async def _save(self, driver: Driver, row: Row, revision: int, decode: Callable[[Codec], Any]) -> bool:
        await self._sink().save(driver, decode(self._source().codec), row, {"revision": revision})
        return await self.deployment.housekeeper.invalidate(driver, self._invalidation(row))

    async def _drain(self, driver: Driver, row: Row) -> None:
        await self._drain_fields(driver, [self._queue.field(row)])

    async def _drain_tag(self, tag: Keys[...], driver: Driver, row: Row) -> None:
        if len(tag.parameters) == len(self.parameters):
            return await self._drain(driver, projection(tag, self)(row))
        if self._queue.being_saved():  # Each sink would start the next one, or two workers wait for each other.
            return
        project, fields = projection(self, tag), []
        for field in await self._queue.fields(driver):
            with contextlib.suppress(*DECODE_ERRORS):  # `flush` reports what it cannot read.
                fields += [field] if project(self._queue.row(field)) == row else []
        await self._drain_fields(driver, fields)

    async def _drain_fields(self, driver: Driver, fields: list[bytes]) -> None:
        sink, has_source = self._functions.sink, self._functions.source or self._functions.batch_source
        if sink and has_source and not (sink.is_async and isinstance(driver, SyncDriver)):
            await sink.protect(driver, lambda driver: self._queue.drain(driver, fields, self._save))
        else:
            await self._queue.drain(driver, fields, None)
