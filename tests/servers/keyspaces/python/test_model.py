"""Random reads, writes, deletions, invalidations and evictions in processes that are killed at random moments.

The model is a counter for each fact in the database. A write raises the counter, and publishes it when the client has
returned. A read must not see less than what was published before it began. After the kills, every read must equal the
database, and every acknowledged write-behind write must get there. `PROPTEST_RNG_SEED` and `ROUNDS`
change the run.
"""

import contextlib
import dataclasses
import functools
import os
import random
import sqlite3
import threading
import time
import traceback

from app._runtime.drivers import run
from support import Client, processes, spawn, until

IDS, PROCESSES, THREADS = range(3), 3, 4
ACTORS = PROCESSES * THREADS
FACTS = ["profile", "left", "right", "product", "category", "cart", "cart_deleted", "cart_begun"]
ROUNDS = int(os.getenv("ROUNDS", "60" if os.getenv("CACHEWRIGHT_LONG") else "20"))
OPERATIONS_PER_ROUND = 100


@dataclasses.dataclass
class Settings:
    left: int
    right: int


@dataclasses.dataclass
class Product:
    version: int
    category: int
    category_version: int


def latency(*seconds):
    """A pause of an actor, during which the others race with it, or it is killed."""
    if threading.current_thread() is not threading.main_thread():
        time.sleep(random.choice(seconds))


class World:
    def __init__(self, module, path):
        self.module, self.path = module, path
        # One array for each actor: a shared lock would stay locked when its owner is killed.
        self.published = [processes.RawArray("q", len(FACTS) * len(IDS)) for _ in range(ACTORS)]
        self.operations, self.hits = processes.RawArray("q", ACTORS), processes.RawArray("q", PROCESSES)
        self.unprotected = processes.RawArray("q", ACTORS)  # 1 + the id of a change without `changing`
        self.sql("PRAGMA journal_mode = WAL")
        self.sql("CREATE TABLE facts (name, id, counter, PRIMARY KEY (name, id))")
        self.sql("CREATE TABLE carts (id PRIMARY KEY, counter, revision)")
        for name in FACTS:
            for id in IDS:
                self.sql("INSERT INTO facts VALUES (?, ?, 0)", name, id)
        for name in "profile", "settings", "product", "cart":
            getattr(module, name).source(getattr(self, "load_" + name))
        module.profile.batch_source(self.load_profiles)
        module.settings.sink(self.save_settings)
        module.cart.sink(self.save_cart)

    @functools.cache
    def connection(self, thread):
        connection = sqlite3.connect(self.path, timeout=60, isolation_level=None, check_same_thread=False)
        connection.execute("PRAGMA synchronous = OFF")
        return connection

    def disconnect(self):
        """SQLite's locks do not survive a fork."""
        self.connection(threading.get_ident()).close()
        self.connection.cache_clear()

    def sql(self, text, *values):
        latency(0, 0, 0.002)
        rows = self.connection(threading.get_ident()).execute(text, values).fetchall()
        latency(0, 0.002, 0.02)
        return rows

    def facts(self):
        return {(name, id): counter for name, id, counter in self.sql("SELECT * FROM facts")}

    def increment(self, name, id):
        return self.sql("UPDATE facts SET counter = counter + 1 WHERE name = ? AND id = ? RETURNING counter", name, id)[
            0
        ][0]

    def publish(self, actor, name, id, counter):
        self.published[actor][FACTS.index(name) * len(IDS) + id] = counter

    def floor(self, name, id):
        return max(array[FACTS.index(name) * len(IDS) + id] for array in self.published)

    # Every fourth change of a profile deletes it, and each change of a product moves it to another category.
    def load_profile(self, id: int) -> int | None:
        return self.load_profiles([id]).get(id)

    def load_profiles(self, ids: list[int]) -> dict[int, int]:
        facts = self.facts()
        return {id: facts["profile", id] for id in ids if facts["profile", id] % 4 != 3}

    def load_settings(self, id: int) -> Settings:
        facts = self.facts()
        return Settings(facts["left", id], facts["right", id])

    def load_product(self, id: int) -> Product:
        facts = self.facts()
        category = facts["product", id] % 3
        return Product(facts["product", id], category, facts["category", category])

    def load_cart(self, id: int) -> int | None:
        return next((row[0] for row in self.sql("SELECT counter FROM carts WHERE id = ?", id)), None)

    def save_settings(self, written, id):
        written.append(self.increment("left", id))

    def save_cart(self, counter, revision, id):
        latency(0, 0.05)
        update = (
            "DO UPDATE SET counter = excluded.counter, revision = excluded.revision WHERE revision < excluded.revision"
        )
        self.sql(f"INSERT INTO carts VALUES (?, ?, ?) ON CONFLICT {update}", id, counter, revision)


@dataclasses.dataclass
class Actor:
    world: World
    app: Client
    index: int

    def run(self, choices):
        reads = [self.read_profile, self.read_profiles, self.read_settings, self.read_product, self.read_cart]
        writes = [self.change_profile, self.invalidate_profile, self.put_settings, self.update_settings, self.evict]
        writes += [
            self.change_product,
            self.change_category,
            self.put_cart,
            self.put_cart,
            self.delete_cart,
            self.flush,
        ]
        while True:
            choices.choice(reads if choices.random() < 0.7 else writes)(choices.choice(IDS))
            self.world.operations[self.index] += 1

    def read_profile(self, id):
        self.check_profiles([id], lambda: {id: self.app.profile.get(id)})

    def read_profiles(self, first):
        self.check_profiles(IDS[first:], lambda: self.app.profile.get_many(IDS[first:]))

    def check_profiles(self, ids, read):
        floors, values = {id: self.world.floor("profile", id) for id in ids}, read()
        for id, floor in floors.items():
            if (counter := values.get(id)) is None:  # The last deletion
                counter = (self.world.facts()["profile", id] + 1) // 4 * 4 - 1
            assert counter >= floor, f"profile {id}"

    def read_settings(self, id):
        left, right = self.world.floor("left", id), self.world.floor("right", id)
        settings = self.app.settings.get(id)
        assert settings.left >= left and settings.right >= right, f"settings {id}"

    def read_product(self, id):
        version, categories = self.world.floor("product", id), [self.world.floor("category", one) for one in IDS]
        product = self.app.product.get(id)
        assert product.version >= version and product.category_version >= categories[product.category], f"product {id}"

    def read_cart(self, id):
        self.check_cart(id, lambda: self.app.cart.get(id))

    def check_cart(self, id, read):
        floor, counter = self.world.floor("cart", id), read()
        assert (self.world.floor("cart_deleted", id) if counter is None else counter) >= floor, f"cart {id}"

    def change(self, block, name, id):
        with block as fields:
            latency(0, 0.03)
            counter = self.world.increment(name, id)
            latency(0, 0.03)
            if fields is not None:
                fields[name] = counter
        self.world.publish(self.index, name, id, counter)

    def change_profile(self, id):
        self.change(random.choice([self.app.user, self.app.profile]).changing(id), "profile", id)

    def invalidate_profile(self, id):
        self.world.unprotected[self.index] = 1 + id
        counter = self.world.increment("profile", id)
        assert random.choice([self.app.user, self.app.profile]).invalidate(id)
        self.world.unprotected[self.index] = 0
        self.world.publish(self.index, "profile", id, counter)

    def put_settings(self, id):
        self.app.settings.put(written := [], id)
        self.world.publish(self.index, "left", id, written[0])

    def update_settings(self, id):
        self.change(self.app.settings.updating(id), random.choice(["left", "right"]), id)

    def change_product(self, id):
        self.change(self.app.product.changing(id), "product", id)

    def change_category(self, id):
        self.change(self.app.category.changing(id % 3), "category", id % 3)

    @contextlib.contextmanager
    def writing_cart(self):
        """Each cart has one writer, because only the queue knows the order of concurrent writes."""
        id = self.index
        self.world.publish(id, "cart_begun", id, counter := self.world.floor("cart_begun", id) + 1)
        yield id, counter
        self.world.publish(id, "cart", id, counter)

    def put_cart(self, _):
        if self.index in IDS:
            with self.writing_cart() as (id, counter):
                self.app.cart.put(counter, id)

    def delete_cart(self, _):
        if self.index in IDS:
            blocks = [
                self.app.cart.changing(self.index),
                self.app.shopper.changing(self.index),
                self.app.carts.changing(),
            ]
            with self.writing_cart() as (id, counter), random.choice(blocks):
                self.world.publish(id, "cart_deleted", id, counter)
                self.world.sql("DELETE FROM carts WHERE id = ?", id)

    def evict(self, id):
        keys = [keyspace.key(id) for keyspace in (self.app.profile, self.app.settings, self.app.product, self.app.cart)]
        versions = [key + "#version" for key in keys] + [self.app.user.key(id), self.app.category.key(id)]
        run(
            self.world.module.deployments["main"].sync_driver.send(
                [("DEL", key) for key in random.sample(keys + versions, 4)]
            )
        )

    def flush(self, _):
        self.app.cart.flush()


def work(world, process, seed):
    def act(index):
        try:
            Actor(world, Client(world.module, is_async=process == 0), index).run(random.Random(f"{seed} {index}"))
        except BaseException:
            os.write(2, traceback.format_exc().encode())
            os._exit(1)

    random.seed(f"{seed} {process}")
    for index in range(process, ACTORS, PROCESSES):
        threading.Thread(target=act, args=[index]).start()
    keyspaces = [world.module.profile, world.module.settings, world.module.product]
    count = lambda: sum(keyspace.stats.hits for keyspace in keyspaces)
    start = count() - world.hits[process]
    while True:
        world.hits[process] = count() - start
        time.sleep(0.01)


def audit(world):
    """Only looks, so that it cannot repair what it should find."""
    module = world.module
    for name, kind in ("profile", int), ("settings", Settings), ("product", Product):
        for id in IDS:
            assert getattr(module, name).peek_sync(kind, id) in (None, getattr(world, "load_" + name)(id)), (name, id)


def test_nothing_is_stale_or_lost(module, cache, servers, tmp_path):
    seed, world = os.environ["PROPTEST_RNG_SEED"], World(module, tmp_path / "db")
    choices, auditor = random.Random(seed), Actor(world, Client(module, False), 0)
    for round in range(ROUNDS):
        world.disconnect()
        cache.close_sync()
        children = [spawn(work, world, process, f"{seed} {round}") for process in range(PROCESSES)]
        goal = sum(world.operations) + OPERATIONS_PER_ROUND
        until(lambda: sum(world.operations) >= goal or any(child.exitcode for child in children))
        for child in choices.sample(children, PROCESSES):
            child.kill()
            child.join()
            time.sleep(choices.uniform(0, 0.02))  # The others go on without it.
        assert [child.exitcode for child in children] == [-9] * PROCESSES
        servers.everywhere("CLIENT KILL", "USER", "app")  # Their last commands must not arrive during the audit.
        for actor, id in enumerate(world.unprotected):  # The docs say that these can get lost.
            world.unprotected[actor] = 0
            assert not id or module.user.invalidate_sync(id - 1)
        audit(world)
        servers.expire_leases()
        if round % 2:
            module.cart.flush_sync()
            assert not servers.keys("*#queue")
            for id in IDS:
                auditor.check_cart(id, lambda: world.load_cart(id))
                assert module.cart.get_sync(id) == world.load_cart(id)
    print(f"{sum(world.operations)} operations, {sum(world.hits)} hits, {ROUNDS * PROCESSES} kills")
    assert sum(world.hits) > ROUNDS, "it has hardly used the cache"
