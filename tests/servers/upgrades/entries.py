"""Writes an entry of each kind with the client that `up` has rendered, or reads them back. Usage: entries.py write|read"""

import dataclasses
import sys

from app import cart, category, order, profile, user


@dataclasses.dataclass
class Item:
    name: str
    category: int
    prices: list[float]


PROFILE = Item("größe", 1, [1.5])
ORDER = Item("desk", 7, [120.0, 9.99])
CART = Item("lamp", 2, [])
loaded = []
saved = []


@profile.source
def load_profile(id: int) -> Item | None:
    loaded.append(("profile", id))
    return PROFILE if id == 1 else None


@order.source
def load_order(id: int) -> Item:
    loaded.append(("order", id))
    return ORDER


@cart.source
def load_cart(id: int) -> Item | None:
    loaded.append(("cart", id))
    return None


@cart.sink
def save_cart(value: Item, revision: int, id: int) -> None:
    saved.append((id, value))


def read_all():
    return [load_profile(1), load_profile(2), load_order(1), load_cart(1)]


# A busy machine must not count as a cache that is down.
profile.deployment.budget = 60
if sys.argv[1] == "write":
    cart.put_sync(CART, 1)
    # The first load of an order only learns its tags.
    read_all()
    read_all()
else:
    assert read_all() == [PROFILE, None, ORDER, CART]
    assert loaded == [], "each entry is a hit"

    cart.flush_sync()
    assert saved == [(1, CART)], "the queued write reaches the database"

    user.invalidate_sync(1)
    category.invalidate_sync(7)
    read_all()
    assert {("profile", 1), ("order", 1)} <= set(loaded), "the entries keep their tags"
    assert ("profile", 2) not in loaded
