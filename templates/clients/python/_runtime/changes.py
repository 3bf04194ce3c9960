"""The block around a change of the database.

A writer puts a marker beside the version, and invalidates before and after its change. Loaders store nothing while
there is a marker. So the second invalidation may get lost with the process.
"""

import contextlib
import os
import time
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from .deployment import Deployment
from .drivers import CacheDown, Command, Driver, milliseconds, run
from .housekeeper import Invalidation

T = TypeVar("T")


def count_writers(version: str) -> Command:
    """The score of a marker is when it expires."""
    return "ZCOUNT", version + "#writers", time.time(), "+inf"


class Change(Generic[T]):
    def __init__(
        self,
        deployment: Deployment,
        invalidation: Invalidation,
        result: T,
        prepare: Callable[[Driver], Awaitable[None]],
    ) -> None:
        self._cache, self._invalidation, self._result, self._prepare = deployment, invalidation, result, prepare
        self._writers, self._marker = invalidation.version + "#writers", os.urandom(8).hex()

    def __enter__(self) -> T:
        return run(self.begin(self._cache.sync_driver))

    def __exit__(self, error: object, *_: object) -> None:
        run(self.end(self._cache.sync_driver, has_failed=error is not None))

    async def __aenter__(self) -> T:
        return await self.begin(self._cache.async_driver)

    async def __aexit__(self, error: object, *_: object) -> None:
        await self.end(self._cache.async_driver, has_failed=error is not None)

    async def begin(self, driver: Driver) -> T:
        await self._prepare(driver)
        await self._invalidate_before(driver, [*self._mark(), ("ZREMRANGEBYSCORE", self._writers, 0, time.time())])
        self._heartbeat = self._cache.housekeeper.keep_alive(self._renew)
        return self._result

    async def end(self, driver: Driver, has_failed: bool) -> None:
        self._cache.housekeeper.heartbeats.discard(self._heartbeat)
        # After an exception, such as a timeout, the commit may still be on its way. So the marker stays and expires.
        if await self._invalidate_after(driver, has_failed) and not has_failed:
            with contextlib.suppress(CacheDown):
                await driver.send([("ZREM", self._writers, self._marker)])

    async def _renew(self, driver: Driver) -> None:
        """Invalidates again: the marker may have been missing for a while, as after a restart of the cache."""
        await self._cache.housekeeper.invalidate(driver, self._invalidation, after=self._mark(), retrying=True)

    def _mark(self) -> list[Command]:
        lease = self._cache.lease
        add = ("ZADD", self._writers, time.time() + lease, self._marker)
        return [add, ("PEXPIRE", self._writers, milliseconds(lease))]

    async def _invalidate_before(self, driver: Driver, mark: list[Command]) -> None:
        await self._cache.housekeeper.invalidate(driver, self._invalidation, after=mark)

    async def _invalidate_after(self, driver: Driver, has_failed: bool) -> bool:
        return await self._cache.housekeeper.invalidate(driver, self._invalidation)
