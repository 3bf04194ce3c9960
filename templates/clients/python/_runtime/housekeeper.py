"""Invalidations, and the threads that retry them and keep leases alive."""

import collections
import contextlib
import dataclasses
import os
import random
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from .drivers import BestEffort, CacheDown, Command, Driver, logger, run

if TYPE_CHECKING:
    from .deployment import Deployment

RETRY_SECONDS = 0.2
# Versions share a slot by their hash, which bounds the memory. A collision only costs a round trip.
TIME_SLOTS = 4096


@dataclasses.dataclass(eq=False)
class Invalidation:
    version: str  # the key to delete
    wait: bool  # for a replica
    family: str | None = None  # see `Loader._add_value_tags`


@dataclasses.dataclass(eq=False)
class Heartbeat:
    send: Callable[[Driver], Coroutine[Any, Any, Any]]
    sent_at: float = dataclasses.field(default_factory=time.monotonic)
    thread: threading.Thread | None = None


class Housekeeper:
    """The work of one process that must go on if a caller is cancelled, its event loop ends, or the cache is down."""

    def __init__(self, deployment: "Deployment") -> None:
        self.deployment = deployment
        self.owed: dict[str, Invalidation] = {}  # what the cache has not confirmed, by version
        self._changed_at = [0.0] * TIME_SLOTS
        self.restart()

    def restart(self) -> None:
        """Also for a child process. It keeps what its parent knows to be invalid, but has no threads and no leases."""
        self.heartbeats: set[Heartbeat] = set()
        self._locks: collections.deque[str] = collections.deque()
        self._mutex, self._wake = threading.Lock(), threading.Event()
        self._has_threads = False
        if self.owed:
            self._start()

    def changed_at(self, versions: Iterable[str]) -> float:
        """When this process last changed one of these versions, by `time.monotonic`. It can err on the late side."""
        return max(self._changed_at[hash(version) % TIME_SLOTS] for version in versions)

    def record_change(self, version: str) -> None:
        with self._mutex:
            self._changed_at[hash(version) % TIME_SLOTS] = time.monotonic()

    @contextlib.contextmanager
    def delivering(self, invalidation: Invalidation) -> Iterator[None]:
        """Wraps the commands for an invalidation. If they fail or are cancelled, it is retried until it arrives."""
        earlier = self.owed.get(invalidation.version)
        try:
            yield
        except BaseException:
            with self._mutex:  # A copy, so that a retry that is already on its way does not count for it.
                self.owed[invalidation.version] = dataclasses.replace(invalidation)
            self._start()
            raise
        finally:
            for version in filter(None, (invalidation.version, invalidation.family)):
                self.record_change(version)
        with self._mutex:
            if earlier and self.owed.get(invalidation.version) is earlier:
                del self.owed[invalidation.version]

    async def invalidate(
        self, driver: Driver, invalidation: Invalidation, after: Sequence[Command] = (), retrying: bool = False
    ) -> bool:
        """Deletes a version, which also works on a full server. Returns whether the cache has confirmed."""
        version, family = invalidation.version, [("DEL", invalidation.family)] if invalidation.family else []
        with contextlib.suppress(CacheDown), self.delivering(invalidation):
            # From Redis 7.2 on, WAIT only covers what its own connection wrote. If the version is already gone, DEL
            # writes nothing, although the replica may still have it. The SET gives WAIT something to wait for.
            wait = version if invalidation.wait else None
            write: list[Command] = [BestEffort(("SET", version, os.urandom(8).hex(), "PX", 1000))] if wait else []
            await driver.send(after, family, [*write, ("DEL", version)], wait=wait, retrying=retrying)
            return True
        return False

    def keep_alive(self, send: Callable[[Driver], Coroutine[Any, Any, Any]]) -> Heartbeat:
        """Runs `send` three times per lease, until the result is removed from `heartbeats`."""
        self.heartbeats.add(heartbeat := Heartbeat(send))
        self._start()
        return heartbeat

    def unlock(self, locks: Iterable[str]) -> None:
        """Tries once to delete the locks of loaders. They also expire."""
        self._locks.extend(locks)
        self._start()
        self._wake.set()

    def finish(self) -> None:
        """The last attempt before the process ends."""
        self._retry()
        if self.owed:
            logger.error("%s: %d invalidations did not arrive", self.deployment.name, len(self.owed))

    def _start(self) -> None:
        with self._mutex:
            if not self._has_threads:
                self._has_threads = True
                _start_thread(self._repeat, self._retry, self._wake)
                _start_thread(self._repeat, self._send_heartbeats, threading.Event())

    def _repeat(self, work: Callable[[], None], wake: threading.Event) -> None:
        while True:
            wake.wait(min(RETRY_SECONDS, self.deployment.lease / 6))
            wake.clear()
            try:
                work()
            except Exception:  # noqa: BLE001
                logger.exception("%s: a background task has failed", self.deployment.name)

    def _retry(self) -> None:
        driver, locks = self.deployment.sync_driver, list[Command]()
        with contextlib.suppress(IndexError):
            while True:
                locks.append(("DEL", self._locks.popleft()))
        with contextlib.suppress(CacheDown):
            if locks:
                run(driver.send(locks, retrying=True))
        # One attempt for each shard that is down, so that it does not hold up the others.
        failed = set()
        owed = list(self.owed.values())
        for invalidation in random.sample(owed, len(owed)):  # A single one may fail too, for lack of permission.
            shards = driver.shard(invalidation.version), driver.shard(invalidation.family or invalidation.version)
            attempt = shards, invalidation.wait
            if attempt not in failed and not run(self.invalidate(driver, invalidation, retrying=True)):
                failed.add(attempt)

    def _send_heartbeats(self) -> None:
        """Each in its own thread: one for a frozen shard must not delay the others. Only slow work needs any."""

        def send(heartbeat: Heartbeat) -> None:
            with contextlib.suppress(CacheDown):
                run(heartbeat.send(self.deployment.sync_driver))

        for heartbeat in list(self.heartbeats):
            is_due = time.monotonic() > heartbeat.sent_at + self.deployment.lease / 3
            if is_due and not (heartbeat.thread and heartbeat.thread.is_alive()):
                heartbeat.sent_at, heartbeat.thread = time.monotonic(), _start_thread(send, heartbeat)


def _start_thread(work: Callable[..., None], *arguments: Any) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, name="cachewright", daemon=True)
    thread.start()
    return thread
