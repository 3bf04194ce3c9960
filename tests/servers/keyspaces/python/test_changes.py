"""Invalidations, and their races with loads."""

import contextlib
import dataclasses
import threading

import pytest
from support import LONG, Client, Row, background, die, exit_code, processes, spawn, start, until


@pytest.mark.parametrize("scope", ["user", "profile"])
def test_an_invalidation_overtakes_a_slow_load(app, db, scope):
    release = db.hold_next_load()
    slow = background(app.profile.get, 4)
    until(lambda: db.loads == 1)
    db.rows[4] = 1
    assert getattr(app, scope).invalidate(4)
    assert background(app.profile.get, 4).result(LONG / 2) == Row(1)
    release.set()
    assert slow.result(LONG) == Row(0)
    until(lambda: db.is_hit(app.profile, 4))


def test_the_last_of_racing_writers_wins(app, db):
    release = threading.Event()
    db.after_save = lambda id: db.rows[id] == 2 or release.wait(LONG)
    first = background(app.settings.put, Row(1), 5)
    until(lambda: db.saves == 1)
    app.settings.put(Row(2), 5)
    release.set()
    first.result(LONG)
    assert app.settings.peek(Row, 5) == Row(2)


def test_a_writer_dies_after_its_commit(app, cache, db, servers):
    step = processes.RawValue("i")

    def writer():
        with app.user.changing(6):
            step.value = 1
            until(lambda: step.value == 2)
            db.rows[6] = 1
            die()

    app.profile.get(6)
    child = spawn(writer)
    until(lambda: step.value == 1)
    with app.user.changing(6):  # The end of a second writer must not end the protection of the first.
        pass
    assert not db.is_hit(app.profile, 6)
    step.value = 2
    assert exit_code(child) == -9
    assert not db.is_hit(app.profile, 6)
    assert 0 < servers.client.ttl("user:6#tag:user#writers") <= cache.lease


def test_markers_are_read_after_the_versions_exist(app, cache, db, servers, trips, new_client):
    """Why a miss takes a fourth round trip in a cluster, whose nodes run their parts of a pipeline in any order.

    In one round trip, this could happen: one node finds no marker; a writer sets it and deletes the version; another
    node creates the version; the old row is stored with it; the writer commits and dies.
    """
    writer = new_client().user.changing(1)

    def begin_change(commands):
        if any(command[:2] == ("SET", "user:1#tag:user") for command in commands):
            trips.before = None
            assert not (cache.cluster and any(command[0] == "ZCOUNT" for command in commands))
            writer.__enter__()

    trips.before = begin_change
    assert app.profile.get(1) == Row(0) and trips.before is None
    db.rows[1] = 1
    assert not db.is_hit(app.profile, 1)
    writer.__exit__(None)


def test_a_batch_looks_for_writers_also_if_it_meant_to_share_a_load(app, db, new_client):
    with new_client().user.changing(2):
        release = db.hold_next_load()
        shared = background(app.profile.get, 2)
        until(lambda: db.loads == 1)
        db.after_load = lambda id: id == 1 and (release.set(), shared.result(LONG))
        app.profile.get_many([1, 2])
        assert app.profile.peek(Row, 2) is None


def test_a_long_change_restores_its_marker(app, cache, db, servers):
    cache.lease = 1
    with app.user.changing(1):
        servers.client.delete("user:1#tag:user#writers")
        app.profile.get(1)
        until(lambda: servers.keys("*#writers") and app.profile.peek(Row, 1) is None)
    assert not cache.housekeeper.heartbeats


def test_an_exception_stops_caching_for_one_lease(app, cache, db, servers):
    """It used to last longer if other changes followed, each of which extended the set of markers."""
    with contextlib.suppress(TimeoutError), app.user.changing(1):
        raise TimeoutError
    app.profile.get(1)
    db.rows[1] = 1  # The commit was on its way.
    assert not db.is_hit(app.profile, 1)
    with app.user.changing(1):
        pass
    [(marker, expiry)] = servers.client.zrange("user:1#tag:user#writers", 0, -1, withscores=True)
    servers.client.zadd("user:1#tag:user#writers", {marker: expiry - cache.lease})
    assert not db.is_hit(app.profile, 1) and db.is_hit(app.profile, 1)


def test_a_cancelled_put_invalidates_after_its_thread_has_committed(module, db, servers):
    entered, release = threading.Event(), threading.Event()
    module.settings.source(db.load)

    @module.settings.sink
    def save(row, id):
        entered.set()
        release.wait(LONG)
        db.rows[id] = row.value

    put = start(module.settings.put(Row(1), 1))
    entered.wait(LONG)
    put.cancel()
    assert module.settings.get_sync(1) == Row(0)
    release.set()
    until(lambda: not servers.keys("*#writers"))
    assert module.settings.get_sync(1) == Row(1)


def test_a_full_server_still_invalidates(app, cache, db, servers):
    app.profile.get(8), app.settings.get(8)
    servers.everywhere("CONFIG SET", "maxmemory", 1)
    try:
        with app.user.changing(8), app.settings.updating(8) as fields:
            db.rows[8] = fields["value"] = 1
        assert not db.is_hit(app.profile, 8) and not db.is_hit(app.settings, 8)
        until(lambda: not cache.housekeeper.owed)
    finally:
        servers.everywhere("CONFIG SET", "maxmemory", 0)


def test_an_update_writes_one_field_and_needs_no_load(app, db, servers, trips):
    app.settings.get(1)
    servers.client.expire("settings:{1}", 1000)
    for value in 1, 2:
        trips.clear()
        with app.settings.updating(1) as fields:
            assert app.settings.peek(Row, 1) is None
            db.rows[1] = fields["value"] = value
        [written] = [command[2::2] for trip in trips for command in trip if command[0] == "HSET"]
        assert written == (b"#", b"value") and db.is_hit(app.settings, 1)
    assert 0 < servers.client.ttl("settings:{1}") <= 1000


@pytest.mark.parametrize("fields", [{}, {"valeu": 1}, {"value": "one"}])
def test_an_unusable_update_invalidates(app, db, caplog, fields):
    app.settings.get(1)
    with app.settings.updating(1) as changes:
        db.rows[1] = 1
        changes.update(fields)
    assert not db.is_hit(app.settings, 1) and ("invalidated instead" in caplog.text) == bool(fields)


def test_an_update_yields_to_another_change(app, db):
    app.settings.get(1)
    with app.settings.updating(1) as first:
        db.rows[1] = first["value"] = 1
        with app.settings.updating(1) as second:
            db.rows[1] = second["value"] = 2
    assert not db.is_hit(app.settings, 1)


def test_fields_of_different_writes_are_no_entry(app, db, servers):
    app.settings.get(1)
    with app.settings.updating(1) as fields:
        servers.client.hset("settings:{1}", "note", '"from a slow loader"')
        db.rows[1] = fields["value"] = 1
    assert not db.is_hit(app.settings, 1)


@dataclasses.dataclass
class Product:
    category: int | list[int] | None
    category_name: int


@pytest.fixture
def products(app, db):
    """Product 1 is in category 7, and shows that row."""

    @app.product.source
    def load(id: int) -> Product:
        return Product({1: 7, 2: 8, 3: [7, 8]}.get(id), db.load(7).value)

    return load


def test_a_tag_comes_from_the_value(app, db, products, new_client):
    names = lambda: [product.category_name for product in app.product.get_many([1, 2, 3, 4]).values()]
    assert names() == names() == [0, 0, 0, 0] and db.loads == 4
    with app.category.changing(7):
        db.rows[7] = 1
    assert names() == names() == [1, 0, 1, 0] and db.loads == 6
    assert Client(new_client("viewer"), app.is_async).product.peek(Product, 1) == Product(7, 1)


def test_a_tag_is_invalidated_before_the_loader_knows_it(app, db, products, new_client):
    release = db.hold_next_load()
    slow = background(products, 1)
    until(lambda: db.loads == 1)
    db.rows[7] = 1
    new_client().category.invalidate_sync(7)
    assert background(products, 1).result(LONG / 2).category_name == 1
    release.set()
    assert slow.result(LONG).category_name == 0 and products(1).category_name == 1


def test_constant_changes_of_other_tags_do_not_stop_caching(app, db, products, new_client):
    other = new_client()
    db.after_load = lambda _: other.category.invalidate_sync(8)
    assert [products(1) for _ in range(4)] and db.loads == 2


def test_nothing_is_stored_for_a_tag_that_is_changing(app, db, products):
    with app.category.changing(7):
        assert products(1) == products(1) and db.loads == 2
        db.rows[7] = 1
        assert products(1).category_name == 1
