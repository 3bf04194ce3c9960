"""The queue of a write-behind keyspace: one hash, which no `volatile-…` policy evicts.

A field is the parameters of a key, as a JSON array, and has its last write: `REVISION ENCODING BODY`. While a worker
saves that, the same field with a leading `#` has its claim: `EXPIRY OWNER`. Both numbers are the server's time in µs.
"""

import contextlib
import contextvars
import functools
import os
import time
import typing
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

import msgspec

from .codec import DECODE_ERRORS, Codec, InvalidValue, codec_for
from .drivers import CacheDown, Command, Driver
from .housekeeper import Heartbeat
from .keys import Keys, Row

_PRELUDE = """
local queue, field, time = KEYS[1], ARGV[1], redis.call('TIME')
local now, write = time[1] * 1e6 + time[2], redis.call('HGET', queue, field)
local revision = tonumber((write or '0'):match('%d+'))
local expiry, owner = (redis.call('HGET', queue, '#' .. field) or '0 -'):match('(%d+) (.+)')
local function claim()
    redis.call('HDEL', queue, '#' .. field) -- After one write, a script may also write on a full server.
    redis.call('HSET', queue, '#' .. field, string.format('%.0f %s', now + ARGV[3] * 1e6, ARGV[2]))
end
"""
_NEXT_REVISION = _PRELUDE + "return math.max(now, revision + 1)"
_PUT = _PRELUDE + "if revision < 0 + ARGV[2] then redis.call('HSET', queue, field, ARGV[2] .. ' ' .. ARGV[3]) end"
_CLAIM = (
    _PRELUDE
    + """
if 0 + expiry > now and owner ~= ARGV[2] then return 0 end
if write then claim() else redis.call('HDEL', queue, '#' .. field) end
return write
"""
)
_RENEW = _PRELUDE + "if owner == ARGV[2] then claim() end"
_RELEASE = (
    _PRELUDE
    + """
if owner == ARGV[2] then redis.call('HDEL', queue, '#' .. field) end
if revision == 0 + ARGV[3] then redis.call('HDEL', queue, field) end
"""
)
_CLAIMED_BY_ANOTHER = 0
POLL_SECONDS = 0.02

# Saves a write and invalidates its entry. Returns whether the write may leave the queue.
Save = Callable[[Driver, Row, int, Callable[[Codec], Any]], Awaitable[bool]]
# The queue, field and heartbeat of the writes whose sinks have called this code.
_outer_saves = contextvars.ContextVar("outer_saves", default=tuple[tuple[str, bytes, Heartbeat], ...]())


class Queue:
    def __init__(self, key: str, keys: Keys[...]) -> None:
        self.key, self._keys = key, keys
        types = typing.get_type_hints(keys.key)
        self._row_type = tuple[tuple(types[name] for name in keys.parameters)]  # type: ignore[misc]

    def field(self, row: Row) -> bytes:
        """Without the names of the parameters, so that renaming one strands nothing."""
        return msgspec.json.encode([int(value) if isinstance(value, int) else value for value in row])

    def row(self, field: bytes) -> Row:
        row: Row = msgspec.json.decode(field, type=self._row_type)
        return row

    def read(self, rows: list[Row]) -> Command:
        return "HMGET", self.key, *map(self.field, rows)

    def parse(self, rows: list[Row], writes: list[bytes | None], codec: Codec) -> dict[Row, Any]:
        return {row: self._value(write, codec) for row, write in zip(rows, writes, strict=True) if write}

    def _value(self, write: bytes, codec: Codec) -> Any:
        try:
            _, encoding, body = write.split(b" ", 2)
            return codec_for(codec.kind, encoding.decode()).decode(body)
        except (*DECODE_ERRORS, KeyError) as error:
            raise InvalidValue(f"a write in {self.key} is not a valid {codec.name}: {error}") from error

    def _script(self, script: str, field: bytes, *arguments: Any) -> list[Command]:
        return [("EVAL", script, 1, self.key, field, *arguments)]

    async def put(self, driver: Driver, row: Row, encoding: str, body: bytes, wait: bool) -> None:
        # The revision comes first, so that a write that is delayed or sent twice cannot replace a later one.
        [revision] = await driver.send(self._script(_NEXT_REVISION, self.field(row)))
        put = self._script(_PUT, self.field(row), revision, encoding.encode() + b" " + body)
        await driver.send(put, wait=self.key if wait else None)

    async def fields(self, driver: Driver) -> list[bytes]:
        """Those with a write or a claim."""
        cursor, fields = None, dict[bytes, None]()
        while cursor != 0:
            [(cursor, page)] = await driver.send([("HSCAN", self.key, cursor or 0, "COUNT", 100)])
            fields |= dict.fromkeys(field.removeprefix(b"#") for field in page)
        return list(fields)

    async def try_save(self, driver: Driver, field: bytes, save: Save) -> bool | None:
        """Saves a write. False if there is none, and None if it is still queued, as when another worker has it."""
        cache, owner = driver.deployment, os.urandom(8).hex()
        [write] = await driver.send(self._script(_CLAIM, field, owner, cache.lease))
        if not write:
            return None if write == _CLAIMED_BY_ANOTHER else False
        revision, is_saved = int(write.partition(b" ")[0]), False
        async with self._claimed(driver, field, owner):
            is_saved = await save(driver, self.row(field), revision, functools.partial(self._value, write))
        await driver.send(self._script(_RELEASE, field, owner, revision if is_saved else -1))
        return is_saved or None

    @contextlib.asynccontextmanager
    async def _claimed(self, driver: Driver, field: bytes, owner: str) -> AsyncIterator[None]:
        """Renews a claim. After a cancellation it expires, because the sink may still be running."""
        cache, renew = driver.deployment, self._script(_RENEW, field, owner, driver.deployment.lease)
        heartbeat = cache.housekeeper.keep_alive(lambda own: own.send(renew, retrying=True))
        outer = _outer_saves.set((*_outer_saves.get(), (self.key, field, heartbeat)))
        try:
            yield
        except Exception:
            with contextlib.suppress(CacheDown):
                await driver.send(self._script(_RELEASE, field, owner, -1))
            raise
        finally:
            cache.housekeeper.heartbeats.discard(heartbeat)
            _outer_saves.reset(outer)

    def being_saved(self) -> set[bytes]:
        """The fields whose sinks have called this code. A task that a sink has started can outlive it."""
        active = self._keys.deployment.housekeeper.heartbeats
        return {field for key, field, heartbeat in _outer_saves.get() if key == self.key and heartbeat in active}

    async def drain(self, driver: Driver, fields: list[bytes], save: Save | None) -> None:
        """Returns when the writes in these fields are in the database. Without `save`, it waits for a worker."""
        for field in set(fields) - self.being_saved():  # A sink that uses `changing` must not wait for itself.
            deadline = time.monotonic() + 2 * driver.deployment.lease  # The claim of a dead worker ends before that.
            while not await self._is_drained(driver, field, save):
                if time.monotonic() > deadline:
                    write = f"the queued write to {self._keys.key(*self.row(field))}"
                    raise TimeoutError(f"{write} must be saved before a change, but no worker has done so")
                await driver.sleep(POLL_SECONDS)

    async def _is_drained(self, driver: Driver, field: bytes, save: Save | None) -> bool:
        if save:
            return await self.try_save(driver, field, save) is not None
        [write_and_claim] = await driver.send([("HMGET", self.key, field, b"#" + field)])
        return not any(write_and_claim)
