"""Reads and writes the entries of a keyspace.

An entry is a header line and a body. The header has the keyspace's `layout`, then the entry's own version and those
of its tags, and then the keys of the versions that came from its value, each after a space.
"""

import dataclasses
import itertools
import os
import random
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from . import hashes
from .codec import DECODE_ERRORS, SERIALIZERS, Codec
from .drivers import CacheDown, Command, Driver, milliseconds
from .keys import Keys, Row, projection, version_lifetime
from .local import LocalCache
from .queue import Queue
from .tags import ReadOnlyTag, versions_from_value

Versions = dict[str, bytes | None]  # by their keys


@dataclasses.dataclass
class Stats:
    """Counts of keys, except for `errors`."""

    hits: int = 0
    local_hits: int = 0  # those of the hits that needed no round trip
    misses: int = 0
    loads: int = 0
    errors: int = 0


@dataclasses.dataclass(eq=False)
class Entry:
    """What a lookup saw."""

    row: Row
    key: str
    stored: bytes | None
    versions: Versions
    is_cacheable: bool


def new_version() -> bytes:
    return os.urandom(8).hex().encode()


def header_end(tags: Versions, missing: bytes) -> bytes:
    """The part of a header for the tags from the value."""
    versions = b"".join(version or missing for version in tags.values())
    return b" ".join([versions, *(name.encode("latin-1") for name in tags)]) + b"\n"


def listed_tags(entry: bytes) -> list[str]:
    return entry.partition(b"\n")[0].decode("latin-1").split(" ")[1:]


@dataclasses.dataclass(eq=False)
class Entries:
    keys: Keys[...]
    layout: bytes  # changes with the encoding and the tags, so that entries for another spec are misses
    encoding: str = "json"
    as_hash: bool = False
    tags: Sequence[ReadOnlyTag[...]] = ()
    value_tags: Sequence[ReadOnlyTag[...]] = ()
    queue: Queue | None = None
    local: LocalCache | None = None
    stats: Stats = dataclasses.field(default_factory=Stats)

    def __post_init__(self) -> None:
        self.serializer = SERIALIZERS[self.encoding]
        self.families = [tag.family for tag in self.value_tags if tag.family]
        self._tag_keys: list[tuple[Callable[..., str], Callable[[Row], Row]]]
        self._tag_keys = [(tag.key, projection(self.keys, tag)) for tag in self.tags]

    async def find(self, driver: Driver, rows: list[Row], codec: Codec) -> tuple[dict[Row, Any], list[Entry]]:
        """Like `lookup`, but with the local cache, and counted."""
        if self.local and (local := self.local.get(rows, codec, driver.deployment.housekeeper)):
            self.stats.local_hits += len(local)
            rows = [row for row in rows if row not in local]
            found, misses = await self.lookup(driver, rows, codec) if rows else ({}, [])
            found |= local
        else:
            found, misses = await self.lookup(driver, rows, codec)
        self.stats.hits += len(found)
        self.stats.misses += len(misses)
        return found, misses

    async def lookup(self, driver: Driver, rows: list[Row], codec: Codec | None) -> tuple[dict[Row, Any], list[Entry]]:
        """The valid values on the servers, and the misses. Without a codec, there is an `Entry` for every row."""
        count, read_at, owed = len(rows), time.monotonic(), driver.deployment.housekeeper.owed
        keys = list(itertools.starmap(self.keys.key, rows))
        names = self._version_keys(rows, keys)
        try:
            # The queue comes first: a worker invalidates the entry before it removes the write.
            first = [self.queue.read(rows)] if self.queue else []
            replies = await driver.send(first, self.read(keys, names + self.families))
            stored, versions = self.parse(replies[len(first) :], count)
            listed = await self._read_value_tags(driver, stored) if self.value_tags else None
        except CacheDown:
            self.stats.errors += 1
            unknown = [dict.fromkeys(names[index::count] + self.families) for index in range(count)]
            return {}, [Entry(row, key, None, own, False) for row, key, own in zip(rows, keys, unknown, strict=True)]

        def versions_of(index: int) -> Versions:
            own = zip(names[index::count], versions[index : len(names) : count], strict=True)
            families = zip(self.families, versions[len(names) :], strict=True)
            return dict(own) | (listed[index] if listed else {}) | dict(families)

        found = self.queue.parse(rows, replies[0], codec) if self.queue and codec else {}
        misses, headers = [], self._headers(versions[: len(names)], count, listed)
        for index, (row, entry, header) in enumerate(zip(rows, stored, headers, strict=False)):
            if first and row in found:
                continue
            is_owed = owed and not owed.keys().isdisjoint(versions_of(index))
            if codec and entry and entry.startswith(header) and not is_owed:
                try:
                    found[row] = codec.decode(body := entry[len(header) :])
                except DECODE_ERRORS:  # Another release of the application wrote it.
                    pass
                else:
                    if self.local:
                        self.local.add(row, body, versions_of(index).keys() - self.families, read_at)
                    continue
            misses.append(Entry(row, keys[index], entry, versions_of(index), not is_owed))
        return found, misses

    def _version_keys(self, rows: list[Row], keys: list[str]) -> list[str]:
        """The own versions of all entries, then those of the first tag for all entries, and so on."""
        names = [key + "#version" for key in keys]
        for key, project in self._tag_keys:
            names += itertools.starmap(key, map(project, rows))
        return names

    def _headers(self, versions: list[Any], count: int, listed: list[Versions] | None) -> Iterator[bytes]:
        """The header that each entry must have. No entry has a `!`, which stands for a missing version."""
        if None in versions:
            versions = [version or b"!" for version in versions]
        columns = [versions[start : start + count] for start in range(0, len(versions), count)]
        ends = (header_end(tags, b"!") for tags in listed) if listed else itertools.repeat(b"\n")
        return map(b"".join, zip(itertools.repeat(self.layout), *columns, ends, strict=False))

    async def _read_value_tags(self, driver: Driver, stored: list[bytes | None]) -> list[Versions]:
        """The current versions of the tags that each entry lists."""
        lists = [listed_tags(entry) if entry and entry.startswith(self.layout) else [] for entry in stored]
        names = list(set(itertools.chain(*lists)))
        current = dict(zip(names, (await driver.send([("MGET", *names)]))[0], strict=True)) if names else {}
        return [{name: current[name] for name in own} for own in lists]

    def read(self, keys: list[str], versions: list[str]) -> list[Command]:
        """The commands that read entries and versions. `parse` takes their replies."""
        if self.as_hash:
            return [("MGET", *versions), *(("HGETALL", key) for key in keys)]
        return [("MGET", *keys, *versions)]

    def parse(self, replies: list[Any], count: int) -> tuple[list[Any], list[Any]]:
        """`count` entries in their form as strings, and the versions."""
        if self.as_hash:
            return [hashes.join(fields, self.serializer) for fields in replies[1:]], replies[0]
        return replies[0][:count], replies[0][count:]

    def tags_of(self, row: Row, value: Any) -> list[str]:
        """The keys of the versions that come from a value."""
        parameters = dict(zip(self.keys.parameters, row, strict=True))
        return sorted({name for tag in self.value_tags for name in versions_from_value(tag, value, parameters)})

    def lifetime(self, version: str) -> int:
        """How many milliseconds the version with this key lives."""
        owners = [self.keys] if version.endswith("#version") else [*self.tags, *self.value_tags]
        return max(map(version_lifetime, owners))

    def create(self, versions: Versions) -> list[Command]:
        """The commands that set versions unless they exist."""
        return [("SET", name, version, "NX", "PX", self.lifetime(name)) for name, version in versions.items()]

    def serialize(self, entry: Entry, tags: list[str], body: bytes) -> bytes:
        """The entry as a string. If a version is unknown, it is never valid, but tells the next loader its tags."""
        versions = (entry.versions[name] or b"?" for name in self._version_keys([entry.row], [entry.key]))
        end = header_end({name: entry.versions.get(name) for name in tags}, b"?")
        return b"".join([self.layout, *versions, end, body])

    def store(self, key: str, entry: bytes) -> list[Command]:
        """The commands that replace whatever is in `key`."""
        ttl = milliseconds(self.keys.ttl * random.uniform(0.9, 1)) if self.keys.ttl else None
        if not self.as_hash:
            return [("SET", key, entry, "PX", ttl) if ttl else ("SET", key, entry)]
        fields = itertools.chain(*hashes.split(entry, self.serializer).items())
        return [("DEL", key), ("HSET", key, *fields), *([("PEXPIRE", key, ttl)] if ttl else [])]

    def extend(self, versions: Iterable[str]) -> list[Command]:
        """The commands that make versions outlive an entry that is stored now."""
        return [("PEXPIRE", name, self.lifetime(name)) for name in versions]
