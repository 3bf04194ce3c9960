"""Handles misses: takes a lock, calls the source, and stores the result.

Locks and flights only save work. The versions alone keep stale values out.
"""

import contextlib
import contextvars
import dataclasses
import random
import time
import zlib
from collections.abc import Hashable
from typing import Any

from .changes import count_writers
from .codec import DECODE_ERRORS
from .drivers import CacheDown, Command, Driver, milliseconds
from .entries import Entries, Entry, Versions, new_version
from .functions import Source
from .keys import Arguments, Row

# How often a caller starts again because a version changed under it, before it loads without storing.
MAX_RACES = 3
POLL_SECONDS = 0.002, 0.05  # the first and the longest pause while another process loads
# How long a lock outlasts its load in a cluster. It can be on another node than its entry, so a caller could otherwise
# miss the entry, then get the lock, and load again.
LOCK_GRACE_MS = 100
# The keys that the calls around this one are loading. A source that asks for one of them must not wait for itself.
_outer_keys = contextvars.ContextVar("outer_keys", default=frozenset[str]())


@dataclasses.dataclass
class Flight:
    """A load in this process, which other callers can wait for. If it has no body and no error, they try again."""

    done: Any
    expires_at: float  # limits the wait for a load that hangs
    body: bytes | None = None
    error: Exception | None = None


@dataclasses.dataclass
class Loaded:
    entry: Entry
    body: bytes
    tags: list[str]


class Loader:
    """Fills the misses of one call."""

    def __init__(self, entries: Entries, driver: Driver, source: Source, context: Arguments) -> None:
        self.entries, self.driver, self.source, self.context = entries, driver, source, context
        self.cache, self.found = driver.deployment, dict[Row, Any]()
        self.deadline, self.races = time.monotonic() + self.cache.lease, 0
        self.outer_keys = _outer_keys.get()
        self.locks: dict[Entry, str] = {}  # those that may be ours

    async def fill(self, misses: list[Entry]) -> dict[Row, Any]:
        outer = _outer_keys.set(self.outer_keys | {miss.key for miss in misses})
        try:
            pause = POLL_SECONDS[0]
            while True:
                must_wait = await self._attempt(misses)
                if not (rows := [miss.row for miss in misses if miss.row not in self.found]):
                    return self.found
                if must_wait:
                    await self.driver.sleep(pause * random.uniform(0.5, 1))
                    pause = min(2 * pause, POLL_SECONDS[1])
                found, misses = await self.entries.lookup(self.driver, rows, self.source.codec)
                self.found |= found
                if not misses:
                    return self.found
        finally:
            _outer_keys.reset(outer)

    async def _attempt(self, misses: list[Entry]) -> bool:
        """Loads before it waits, so two batches never wait for each other. Returns whether others have a lock."""
        flights = ((miss, self._flight(miss)) for miss in misses if all(miss.versions.values()))
        joined = {miss: flight for miss, flight in flights if flight}
        try:
            raced, busy = await self._claim([miss for miss in misses if miss.is_cacheable and miss not in joined])
            for chunk in self.source.chunks([miss for miss in misses if miss not in raced and miss not in joined]):
                joined |= await self._load_or_join(chunk, busy)
        finally:
            if self.locks:
                self.cache.housekeeper.unlock(self.locks.values())
                self.locks = {}
        for miss, flight in joined.items():
            await self.driver.wait(flight.done, flight.expires_at - time.monotonic())
            if flight.error:
                raise flight.error
            # The other caller may have used the batch source, whose None this source's type does not allow.
            with contextlib.suppress(*DECODE_ERRORS):
                if flight.body is not None:
                    self.found[miss.row] = self.source.codec.decode(flight.body)
        return bool(busy)

    def _flight_name(self, miss: Entry) -> Hashable:
        """Callers share a load, but not one that began before an invalidation."""
        return miss.key, *miss.versions.values(), self.cache.housekeeper.changed_at(miss.versions)

    def _flight(self, miss: Entry) -> Flight | None:
        flight: Flight | None = self.driver.flights.get(self._flight_name(miss))
        return flight if flight and time.monotonic() < flight.expires_at and miss.key not in self.outer_keys else None

    async def _claim(self, misses: list[Entry]) -> tuple[set[Entry], set[Entry]]:
        """Takes locks, creates versions and looks for writers. Returns what to read again, and what to wait for."""
        if not misses:
            return set(), set()
        seen: Versions = {name: version for miss in misses for name, version in miss.versions.items()}
        missing: Versions = {name: new_version() for name, version in seen.items() if not version}
        expected, marked = seen | missing, [name for name in seen if name not in self.entries.families]
        # A lock is named after its versions, so callers do not wait for a load that has been invalidated.
        for miss in misses:
            checksum = zlib.crc32(b"".join(expected[name] or b"" for name in miss.versions))
            self.locks[miss] = f"{miss.key}#{checksum:08x}#lock"
        take = [("SET", self.locks[miss], 1, "NX", "PX", milliseconds(self.cache.lease)) for miss in misses]
        read = self.entries.read([miss.key for miss in misses], list(seen))
        commands, writers = [*take, *self.entries.create(missing), *read], [count_writers(name) for name in marked]
        try:
            # A writer sets its marker before it deletes the version. So look for markers after the versions exist.
            replies = await self.driver.send(*([commands, writers] if missing else [commands + writers]))
        except CacheDown:
            self.entries.stats.errors += 1
            for miss in misses:
                miss.is_cacheable = False
            return set(), set()
        stored, versions = self.entries.parse(replies[len(commands) - len(read) : len(commands)], len(misses))
        current = dict(zip(seen, versions, strict=True))
        changing = {name for name, count in zip(marked, replies[len(commands) :], strict=True) if count}
        raced, busy, has_time = set(), set(), time.monotonic() < self.deadline
        self.races += current != expected
        for miss, is_locked, entry in zip(misses, replies, stored, strict=False):
            is_expected = all(current[name] == expected[name] for name in miss.versions)
            miss.versions = {name: current[name] for name in miss.versions}
            miss.is_cacheable = is_expected and changing.isdisjoint(miss.versions)
            if not is_locked:
                del self.locks[miss]
            if has_time and (entry != miss.stored or (not is_expected and self.races <= MAX_RACES)):
                raced.add(miss)
            elif has_time and miss.is_cacheable and not is_locked and miss.key not in self.outer_keys:
                busy.add(miss)
        return raced, busy

    async def _load_or_join(self, misses: list[Entry], busy: set[Entry]) -> dict[Entry, Flight]:
        """Loads what no other caller does. Returns the flights of other callers."""
        joined, own = dict[Entry, Flight](), dict[Entry, Flight]()
        names = {miss: self._flight_name(miss) for miss in misses}
        for miss in misses:
            if flight := self._flight(miss):
                joined[miss] = flight
            elif miss not in busy:
                flight = Flight(self.driver.event(), time.monotonic() + self.cache.lease)
                own[miss] = self.driver.flights[names[miss]] = flight
        try:
            if own:
                await self._load(own)
        finally:
            for miss, flight in own.items():
                flight.done.set()
                if self.driver.flights.get(names[miss]) is flight:
                    self.driver.flights.pop(names[miss], None)
        return joined

    async def _load(self, flights: dict[Entry, Flight]) -> None:
        self.entries.stats.loads += len(flights)
        started, loaded = time.monotonic(), []
        try:
            values = await self.source.load(self.driver, [miss.row for miss in flights], self.context)
            for (miss, flight), value in zip(flights.items(), values, strict=True):
                encoded = self.source.encode(value, miss.key)
                loaded.append(Loaded(miss, encoded.body, self.entries.tags_of(miss.row, encoded.value)))
                # A miss returns what a hit would: the value after a trip through its bytes.
                flight.body, self.found[miss.row] = encoded.body, encoded.value
                flight.done.set()
        except Exception as error:
            for flight in flights.values():
                flight.error = error if flight.body is None else None
            raise
        loaded = [one for one in loaded if one.entry.is_cacheable]
        try:
            await self._add_value_tags(loaded, started)
            await self._store(loaded, [miss for miss in flights if miss in self.locks])
        except CacheDown:
            self.entries.stats.errors += 1

    async def _add_value_tags(self, loaded: list[Loaded], started: float) -> None:
        """Reads the versions of tags that were unknown before the load.

        Such a version could be newer than the value. So every invalidation first deletes a version that the whole
        family of tags shares, and that one was read before the load.
        """
        names = list({name for one in loaded for name in one.tags if name not in one.entry.versions})
        if not names:
            return
        read = [*self.entries.create({name: new_version() for name in names}), ("MGET", *names)]
        replies = await self.driver.send(read, [("MGET", *self.entries.families), *map(count_writers, names)])
        versions, families, *writers = replies[len(names) :]
        # After a long load, the marker of a writer that died during it can be gone.
        if any(writers) or time.monotonic() > started + self.cache.lease / 2:
            return
        current = dict(zip(names, versions, strict=True))
        for one in loaded:
            if families == [one.entry.versions[name] for name in self.entries.families]:
                one.entry.versions = {name: current.get(name) for name in one.tags} | one.entry.versions

    async def _store(self, loaded: list[Loaded], locked: list[Entry]) -> None:
        commands: list[Command] = []
        for one in loaded:
            commands += self.entries.store(one.entry.key, self.entries.serialize(one.entry, one.tags, one.body))
        commands += self.entries.extend({name for one in loaded for name in one.entry.versions})
        locks = [self.locks[miss] for miss in locked]
        commands += [("PEXPIRE", lock, LOCK_GRACE_MS) if self.cache.cluster else ("DEL", lock) for lock in locks]
        if commands:
            await self.driver.send(commands)
        for miss in locked:
            del self.locks[miss]
