"""The cache for hot keys in the memory of a process."""

import collections
import contextlib
import time
from collections.abc import Collection
from typing import Any

from .codec import DECODE_ERRORS, Codec
from .housekeeper import Housekeeper
from .keys import Row


class LocalCache:
    """The `entries` that were used last, for at most `staleness` seconds. Changes by this process end that at once.

    It has no lock, which a fork could leave locked. Each single operation on an `OrderedDict` is atomic.
    """

    def __init__(self, entries: int, staleness: float) -> None:
        self.entries, self.staleness = entries, staleness
        self._items: collections.OrderedDict[Row, tuple[bytes, Collection[str], float]] = collections.OrderedDict()

    def get(self, rows: list[Row], codec: Codec, housekeeper: Housekeeper) -> dict[Row, Any]:
        """The values that it has. Each caller gets its own copy."""
        found = {}
        for row in rows:
            with contextlib.suppress(KeyError, *DECODE_ERRORS):
                body, versions, read_at = self._items[row]
                if time.monotonic() < read_at + self.staleness and housekeeper.changed_at(versions) < read_at:
                    self._items.move_to_end(row)
                    found[row] = codec.decode(body)
                else:
                    del self._items[row]
        return found

    def add(self, row: Row, body: bytes, versions: Collection[str], read_at: float) -> None:
        """`read_at` is from before the request, so a slow reply adds nothing to the staleness."""
        self._items[row] = body, versions, read_at
        with contextlib.suppress(KeyError):
            while len(self._items) > self.entries:
                self._items.popitem(last=False)
