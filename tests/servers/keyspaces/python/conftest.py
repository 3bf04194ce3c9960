"""The tests run in the directory of the clients that `shop.toml` renders. `../mod.rs` starts the servers."""

import importlib
import os
import sys

if os.getenv("NO_HIREDIS"):
    sys.modules["hiredis"] = None

import app as rendered
import pytest
from app._runtime import drivers
from support import LONG, Client, Database, Servers, wait_for


def pytest_collection_modifyitems(items):
    items.sort(key=lambda item: item.name == "test_the_primary_is_killed")


@pytest.fixture(scope="session")
def servers():
    return Servers(rendered.deployments["main"])


@pytest.fixture
def new_client(servers):
    """Makes clients with their own state, as in other processes. The servers start empty."""
    made = []

    def new(name="app"):
        sys.modules.pop(name, None)
        module = importlib.import_module(name)
        module.deployments["main"].budget = module.deployments["main"].lease = LONG
        made.append(module.deployments["main"])
        return module

    servers.client.flushall()
    servers.everywhere("ACL LOG", "RESET")
    yield new
    for cache in made:
        cache.housekeeper.owed.clear()
        cache.close_sync()
        wait_for(cache.close())


@pytest.fixture
def module(new_client):
    return new_client()


@pytest.fixture
def cache(module):
    return module.deployments["main"]


@pytest.fixture(params=["threads", "asyncio"])
def bare(request, module):
    """The client, without sources."""
    return Client(module, request.param == "asyncio")


@pytest.fixture
def db():
    return Database()


@pytest.fixture
def app(bare, db, servers):
    """The client, with `db` behind it. It must never be denied anything."""
    for keyspace in bare.profile, bare.settings, bare.cart, bare.banner:
        keyspace.source(db.load)
    bare.settings.sink(db.save)
    bare.cart.sink(db.save_later)
    yield bare
    assert not any(servers.everywhere("ACL LOG"))


class Trips(list):
    """The commands of each round trip. `before` can run something first."""

    before = None


@pytest.fixture
def trips(monkeypatch):
    trips = Trips()
    for driver in drivers.SyncDriver, drivers.AsyncDriver:

        async def round_trip(self, commands, *rest, original=driver._round_trip):
            trips.append(commands)
            if trips.before:
                trips.before(commands)
            return await original(self, commands, *rest)

        monkeypatch.setattr(driver, "_round_trip", round_trip)
    return trips
