"""Tags, and what they share with keyspaces: `invalidate` and `changing`."""

import abc
import itertools
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from .changes import Change
from .deployment import Deployment
from .drivers import Driver, run
from .housekeeper import Invalidation
from .keys import Keys, P, Row

COLLECTIONS = (list, tuple, set, frozenset)


class Invalidates(Keys[P], abc.ABC):
    @abc.abstractmethod
    def _invalidation(self, row: Row) -> Invalidation: ...

    async def _drain(self, driver: Driver, row: Row) -> None:
        """Saves the queued writes that a change would overtake."""

    async def invalidate(self, /, *args: P.args, **kwargs: P.kwargs) -> bool:
        """Call it after a change. Returns whether the cache has confirmed; if not, it is retried in the background."""
        invalidation, cache = self._invalidation(self._row(args, kwargs)), self.deployment
        return await cache.housekeeper.invalidate(cache.async_driver, invalidation)

    def invalidate_sync(self, /, *args: P.args, **kwargs: P.kwargs) -> bool:
        invalidation, cache = self._invalidation(self._row(args, kwargs)), self.deployment
        return run(cache.housekeeper.invalidate(cache.sync_driver, invalidation))

    def changing(self, /, *args: P.args, **kwargs: P.kwargs) -> Change[None]:
        """A `with` or `async with` block for a change. Nothing stale stays, even if the process dies in it."""
        return self._change(self._row(args, kwargs))

    def _change(self, row: Row) -> Change[None]:
        return Change(self.deployment, self._invalidation(row), None, lambda driver: self._drain(driver, row))


class ReadOnlyTag(Keys[P]):
    """Entries that are invalidated together. `family` is set if a keyspace takes the tag from its values."""

    def __init__(
        self,
        name: str,
        deployment: Deployment,
        key: Callable[P, str],
        ttl: int | None,
        wait: bool = False,
        family: str | None = None,
    ) -> None:
        super().__init__(name, deployment, key, ttl)
        self.wait, self.family = wait, family
        self.drains: list[Callable[[Driver, Row], Any]] = []  # one for each write-behind keyspace with this tag


class Tag(ReadOnlyTag[P], Invalidates[P]):
    """Entries that this user may invalidate together."""

    def _invalidation(self, row: Row) -> Invalidation:
        key: Callable[..., str] = self.key
        return Invalidation(key(*row), self.wait, self.family)

    async def _drain(self, driver: Driver, row: Row) -> None:
        for drain in self.drains:
            await drain(driver, row)


def versions_from_value(tag: Keys[...], value: Any, parameters: Mapping[str, Any]) -> Iterator[str]:
    """The keys of a tag's versions. A list, as the value or as a field, gives one for each item. None gives none."""

    def items(value: Any) -> list[Any]:
        return [item for item in (value if isinstance(value, COLLECTIONS) else [value]) if item is not None]

    def field(item: Any, name: str) -> Any:
        try:
            return item[name] if isinstance(item, Mapping) else getattr(item, name)
        except (KeyError, AttributeError):
            raise TypeError(f"the tag `{tag.name}` needs `{name}`, which this {type(item).__name__} lacks") from None

    key: Callable[..., str] = tag.key
    for item in items(value):
        choices = (items(parameters[name] if name in parameters else field(item, name)) for name in tag.parameters)
        for row in itertools.product(*choices):
            try:
                yield key(*row)
            except TypeError as error:
                raise TypeError(f"cannot make the tag `{tag.name}` from this {type(item).__name__}: {error}") from None
