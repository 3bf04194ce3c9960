"""Invalidations, and the thread that retries them and keeps leases alive."""

import collections
import contextlib
import dataclasses
import random
import threading
import time
from collections.abc import Callable, Coroutine, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from .drivers import CacheDown, Command, Driver, logger, run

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


class Housekeeper:
    """The work of one process that must go on if a caller is cancelled, its event loop ends, or the cache is down."""

    def __init__(self, deployment: "Deployment") -> None:
        self.deployment = deployment
        self.owed: dict[str, Invalidation] = {}  # what the cache has not confirmed, by version
        self._changed_at = [0.0] * TIME_SLOTS
        self.restart()

    def restart(self) -> None:
        """Also for a child process. It keeps what its parent knows to be invalid, but has no thread and no leases."""
        self.heartbeats: set[Heartbeat] = set()
        self._locks: collections.deque[str] = collections.deque()
        self._mutex, self._wake = threading.Lock(), threading.Event()
        self._thread: threading.Thread | None = None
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
            wait = version if invalidation.wait else None
            await driver.send(after, family, [("DEL", version)], wait=wait, retrying=retrying)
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
        self._work()
        if self.owed:
            logger.error("%s: %d invalidations did not arrive", self.deployment.name, len(self.owed))

    def _start(self) -> None:
        with self._mutex:
            if not self._thread:
                self._thread = threading.Thread(target=self._loop, name="cachewright", daemon=True)
                self._thread.start()

    def _loop(self) -> None:
        while True:
            self._wake.wait(min(RETRY_SECONDS, self.deployment.lease / 6))
            self._wake.clear()
            try:
                self._work()
            except Exception:  # noqa: BLE001
                logger.exception("%s: cannot retry invalidations", self.deployment.name)

    def _work(self) -> None:
        self._send_due()
        # In random order, so that a shard that is down does not hold up the others.
        owed = list(self.owed.values())
        for invalidation in random.sample(owed, len(owed)):
            if not run(self.invalidate(self.deployment.sync_driver, invalidation, retrying=True)):
                break
            self._send_due()

    def _send_due(self) -> None:
        driver, locks = self.deployment.sync_driver, list[Command]()
        with contextlib.suppress(IndexError):
            while True:
                locks.append(("DEL", self._locks.popleft()))
        with contextlib.suppress(CacheDown):
            if locks:
                run(driver.send(locks, retrying=True))
        for heartbeat in list(self.heartbeats):
            if heartbeat in self.heartbeats and time.monotonic() > heartbeat.sent_at + self.deployment.lease / 3:
                heartbeat.sent_at = time.monotonic()
                with contextlib.suppress(CacheDown):
                    run(heartbeat.send(driver))
