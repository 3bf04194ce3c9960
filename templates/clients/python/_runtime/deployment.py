"""A deployment: its clients, its timeouts and its circuit breaker."""

import asyncio
import atexit
import dataclasses
import os
import time
from typing import Any

import redis
import redis.asyncio
import redis.asyncio.cluster
import redis.asyncio.retry
import redis.cluster
import redis.retry
from redis.backoff import NoBackoff

from .drivers import AsyncDriver, CacheDown, SyncDriver
from .endpoint import Endpoint
from .housekeeper import Housekeeper

FAILURES_TO_OPEN = 3
_inherited: list[object] = []


@dataclasses.dataclass
class Breaker:
    """After several timeouts or connection errors in a row, lets only one caller per `cooldown` try the cache."""

    deployment: "Deployment"
    failures: int = 0
    retry_at: float = 0

    def check(self) -> None:
        if self.failures >= FAILURES_TO_OPEN:
            if time.monotonic() < self.retry_at:
                raise CacheDown("it failed a moment ago")
            self.retry_at = time.monotonic() + self.deployment.cooldown

    def record(self, has_answered: bool) -> None:
        if has_answered:
            self.failures = 0
        else:
            self.failures, self.retry_at = self.failures + 1, time.monotonic() + self.deployment.cooldown


@dataclasses.dataclass(eq=False)
class Deployment:
    """The servers that store keyspaces. Times are in seconds."""

    name: str
    servers: Endpoint
    pool_size: int
    sentinels: Endpoint | None = None
    master_name: str = ""
    cluster: bool = False
    budget: float = 1.0  # for one round trip
    cooldown: float = 2.0  # between attempts while the cache is down
    lease: float = 10.0  # until a silent loader, writer or worker counts as dead

    def __post_init__(self) -> None:
        self.breaker, self.sync_driver, self.housekeeper = Breaker(self), SyncDriver(self), Housekeeper(self)
        self._async_drivers: dict[asyncio.AbstractEventLoop, AsyncDriver] = {}
        atexit.register(self.housekeeper.finish)
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._after_fork)

    def _after_fork(self) -> None:
        # If the child collected its parent's connections, it would remove them from the parent's event loop.
        _inherited.append(self._async_drivers)
        self.sync_driver, self._async_drivers = SyncDriver(self), {}
        self.housekeeper.restart()

    @property
    def async_driver(self) -> AsyncDriver:
        """The driver of the running event loop."""
        loop = asyncio.get_running_loop()
        if loop not in self._async_drivers:
            for old in list(self._async_drivers):
                if old.is_closed():
                    self._async_drivers.pop(old, None)
            self._async_drivers[loop] = AsyncDriver(self)
        return self._async_drivers[loop]

    def connect(self, timeout: float | None = None, retries: int = 0) -> Any:
        """A new `redis.asyncio` client, for your own commands."""
        options = self._options(redis.asyncio, timeout, retries)
        if not self.cluster:
            return self._connect_to_primary(redis.asyncio, options)
        nodes = [redis.asyncio.cluster.ClusterNode(*address) for address in self.servers.addresses]
        client = redis.asyncio.RedisCluster(startup_nodes=nodes, require_full_coverage=False, **options)
        for node in client.nodes_manager.startup_nodes.values():
            self.servers.adapt(node)
            client.connection_kwargs["connection_class"] = node.connection_class
        return client

    def connect_sync(self, timeout: float | None = None, retries: int = 0) -> Any:
        """A new `redis` client, for your own commands."""
        options = self._options(redis, timeout, retries)
        if not self.cluster:
            return self._connect_to_primary(redis, options)
        if self.servers.tls:
            options["connection_class"] = self.servers.connection_class(redis.SSLConnection)
        node: Any = redis.cluster.ClusterNode  # It has no annotations.
        nodes = [node(*address) for address in self.servers.addresses]
        return redis.RedisCluster(startup_nodes=nodes, require_full_coverage=False, **options)

    def _options(self, package: Any, timeout: float | None, retries: int) -> dict[str, Any]:
        retry = package.retry.Retry(NoBackoff(), retries)
        return self.servers.options(timeout) | {"retry": retry, "max_connections": self.pool_size}

    def _connect_to_primary(self, package: Any, options: dict[str, Any]) -> Any:
        if self.sentinels:
            login = self.sentinels.options(self.budget / 3) | {"retry": package.retry.Retry(NoBackoff(), 0)}
            sentinel = package.Sentinel(self.sentinels.addresses, sentinel_kwargs=login)
            for one in sentinel.sentinels:
                self.sentinels.adapt(one.connection_pool)
            client = sentinel.master_for(self.master_name, **options)
        else:
            host, port = self.servers.addresses[0]
            client = package.Redis(host=host, port=port, **options)
        self.servers.adapt(client.connection_pool)
        return client

    async def close(self) -> None:
        """Closes the connections of this event loop."""
        if driver := self._async_drivers.pop(asyncio.get_running_loop(), None):
            await driver.client.aclose()

    def close_sync(self) -> None:
        """Closes the connections that threads use."""
        self.sync_driver.close()
