"""Changes some fields of a cached hash, without loading it again.

Instead of deleting the entry's version, an update swaps it, before and after the change. If both swaps return what it
expects, there was no other change, and it writes the new fields with the last version.
"""

import contextlib
from typing import Any

from . import hashes
from .changes import Change
from .codec import Codec, InvalidValue
from .drivers import CacheDown, Command, Driver, logger
from .entries import Entries, Entry, listed_tags, new_version
from .housekeeper import Invalidation
from .keys import Row

MISSING = -2  # from PTTL


class Update(Change[dict[str, Any]]):
    def __init__(self, entries: Entries, row: Row, codec: Codec, invalidation: Invalidation) -> None:
        super().__init__(entries.keys.deployment, invalidation, {}, self._read)
        self._entries, self._row, self._codec = entries, row, codec
        self._entry: Entry | None = None  # while it is known to match the database before this change

    async def _read(self, driver: Driver) -> None:
        _, [entry] = await self._entries.lookup(driver, [self._row], None)
        if entry.is_cacheable and entry.stored and all(entry.versions.values()):
            self._body, self._tags = entry.stored.partition(b"\n")[2], listed_tags(entry.stored)
            if self._entries.serialize(entry, self._tags, self._body) == entry.stored:
                self._entry = entry

    async def _invalidate_before(self, driver: Driver, mark: list[Command]) -> None:
        if self._entry:
            await self._swap(driver, self._entry, mark)
        else:
            await super()._invalidate_before(driver, mark)

    async def _invalidate_after(self, driver: Driver, has_failed: bool) -> bool:
        entry = self._entry
        if has_failed or not entry or not (body := self._updated_body(entry)):
            return await super()._invalidate_after(driver, has_failed)
        is_confirmed = await self._swap(driver, entry, [])
        if self._entry and self._remaining != MISSING:
            old = hashes.split(entry.stored or b"", self._entries.serializer)
            new = hashes.split(self._entries.serialize(entry, self._tags, body), self._entries.serializer)
            changed = [part for name, value in new.items() if old.get(name) != value for part in (name, value)]
            # Keep the TTL. It must be set again in case the hash expires just before HSET.
            expire = [("PEXPIRE", entry.key, self._remaining)] if self._remaining >= 0 else []
            with contextlib.suppress(CacheDown):
                await driver.send([("HSET", entry.key, *changed), *expire])
        return is_confirmed

    async def _swap(self, driver: Driver, entry: Entry, after: list[Command]) -> bool:
        name, version, self._entry = self._invalidation.version, new_version(), None
        swap = [("GETSET", name, version), *self._entries.extend([name]), ("PTTL", entry.key)]
        try:
            with self._cache.housekeeper.delivering(self._invalidation):
                replies = await driver.send(after, swap, wait=name if self._invalidation.wait else None)
            self._remaining = replies[-1]
        except CacheDown:  # A full server still accepts a deletion.
            return await self._cache.housekeeper.invalidate(driver, self._invalidation)
        if replies[len(after)] == entry.versions[name]:
            entry.versions[name], self._entry = version, entry
        return True

    def _updated_body(self, entry: Entry) -> bytes | None:
        """None if the entry must be loaded again. The database has changed by now, so this does not raise."""
        try:
            old = self._entries.serializer.decode(self._body)
            if not self._result or not isinstance(old, dict):
                return None
            for name in self._result.keys() - old.keys():
                raise InvalidValue(f"{entry.key} has no field `{name}`")
            encoded = self._codec.encode(old | self._result, f"{entry.key} after its update")
            return encoded.body if self._entries.tags_of(entry.row, encoded.value) == self._tags else None
        except Exception as error:  # noqa: BLE001
            logger.warning("invalidated instead of updated: %s", error)
            return None
