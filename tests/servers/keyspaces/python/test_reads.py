"""Hits, misses, batches, and who loads."""

import asyncio
import threading

import pytest
from support import LONG, Client, Row, background, die, exit_code, in_parallel, processes, spawn, start, until


def test_a_miss_and_then_a_hit(app, servers, new_client):
    for keyspace, id, expected in [(app.profile, 1, Row(0)), (app.settings, 1, Row(0)), (app.settings, -1, None)] * 2:
        assert keyspace.get(id) == expected
    assert app.settings.stats == app.Stats(hits=2, misses=2, loads=2)
    assert 3100 < servers.client.ttl("user:1:profile") <= 3600 < servers.client.ttl("user:1#tag:user")
    assert servers.client.hget("settings:{1}", "value") == b"0"
    viewer = Client(new_client("viewer"), app.is_async)
    assert viewer.profile.peek(Row, id=1) == Row(0) and viewer.profile.peek(Row, id=2) is None


def test_round_trips(app, cache, servers, trips):
    def count(call, *args):
        trips.clear()
        call(*args)
        return len(trips)

    # test_changes.py shows the race that needs the fourth.
    assert count(app.profile.get, 1) == (4 if cache.cluster else 3)
    assert count(app.profile.get, 1) == 1
    servers.expire_leases()
    servers.client.delete("user:1:profile")
    assert count(app.profile.get, 1) == 3
    assert count(app.settings.get, 1) == (4 if cache.cluster else 3)


@pytest.mark.parametrize("foreign", [("SET", "other"), ("RPUSH", "x"), ("HSET", "#", "x", "more", "y")])
def test_a_foreign_key_is_replaced(app, db, servers, foreign):
    for keyspace in app.profile, app.settings:
        servers.client.execute_command(foreign[0], keyspace.key(1), *foreign[1:])
        assert not db.is_hit(keyspace, 1) and db.is_hit(keyspace, 1)
    assert app.profile.stats.errors == app.settings.stats.errors == 0


def test_an_entry_of_another_release_is_a_miss(app, db, new_client):
    @new_client().profile.source
    def old(id: int) -> list[str]:
        return ["old"]

    assert old(1) == ["old"]
    assert not db.is_hit(app.profile, 1) and db.is_hit(app.profile, 1)


def test_callers_share_one_load(app, db, monkeypatch):
    monkeypatch.setattr("app._runtime.loader.LOCK_GRACE_MS", 1000 * LONG)  # 60 TLS handshakes take longer than it.
    ready = processes.Value("i")

    def twenty():
        callers = background(in_parallel, 20, lambda _: app.profile.get(3))
        until(lambda: app.profile.stats.misses == 20)
        with ready.get_lock():
            ready.value += 1
        values = callers.result(LONG)
        assert values == [Row(0)] * 20 and len(set(map(id, values))) == 20

    db.after_load = lambda _: until(lambda: ready.value == 3)
    assert [exit_code(child) for child in [spawn(twenty) for _ in range(3)]] == [0] * 3
    assert db.loads == 1


def test_an_exception_is_not_cached_and_frees_the_lock(app, db):
    db.after_load = lambda _: 1 / 0
    with pytest.raises(ZeroDivisionError):
        app.profile.get(1)
    db.after_load = lambda _: None
    assert not background(db.is_hit, app.profile, 1).result(LONG / 2) and db.is_hit(app.profile, 1)


def test_a_loader_dies_with_the_lock(app, cache, db):
    def loader():
        db.after_load, cache.lease = die, 0.3
        app.profile.get(7)

    assert exit_code(spawn(loader)) == -9
    assert not db.is_hit(app.profile, 7) and db.is_hit(app.profile, 7)


def test_a_hung_load_is_not_shared_forever(app, cache, db):
    release, cache.lease = db.hold_next_load(), 0.3
    hung = background(app.profile.get, 1)
    until(lambda: db.loads == 1)
    assert background(app.profile.get, 1).result(LONG / 2) == Row(0)
    release.set()
    hung.result(LONG)


def test_others_go_on_when_the_loader_is_cancelled(module):
    calls, first_connection = [], object()

    @module.profile.source
    async def load(id: int, connection: object) -> Row:
        calls.append(connection)
        await asyncio.sleep(LONG if connection is first_connection else 0)
        return Row(1)

    first = start(load(1, first_connection))
    until(lambda: calls)
    second = start(load(1, None))
    until(lambda: module.profile.stats.misses == 2)
    first.cancel()
    assert second.result(LONG / 2) == Row(1) and calls == [first_connection, None]


def test_a_synchronous_source_runs_in_the_thread_of_its_caller(module):
    together = threading.Barrier(30)

    @module.profile.source
    def load(id: int) -> int:
        together.wait(LONG)
        return threading.get_ident()

    assert all(in_parallel(30, lambda id: load(id) == threading.get_ident()))


@pytest.mark.parametrize("name", ["profile", "settings", "cart"])
def test_a_batch_loads_only_its_misses(app, cache, db, trips, name):
    keyspace, calls = getattr(app, name), []

    @keyspace.batch_source
    def load_many(ids: list[int]) -> dict[int, Row]:
        calls.append(ids)
        return {id: Row(id) for id in ids if id != 4}

    db.rows[2] = 2
    keyspace.get(2)
    trips.clear()
    assert list(keyspace.get_many([5, 2, 4, 3, 5]).items()) == [(5, Row(5)), (2, Row(2)), (3, Row(3))]
    assert calls == [[5, 4, 3]] and len(trips) <= (5 if cache.cluster else 3)
    trips.clear()
    assert load_many([3, 4]) == {3: Row(3)} and keyspace.get(4) is None and keyspace.get_many([]) == {}
    assert len(calls) == db.loads == 1 and len(trips) == (4 if cache.cluster and name == "cart" else 2)


def test_a_source_can_ask_for_a_key_of_its_own_batch(module):
    @module.profile.batch_source
    def depths(ids: list[int]) -> dict[int, int]:
        return {id: id and 1 + depths([id - 1])[id - 1] for id in ids}

    assert background(depths, [2, 1, 0]).result(LONG / 2) == {2: 2, 1: 1, 0: 0}


def test_a_large_batch_is_split(bare):
    calls = []

    @bare.member.batch_source
    def load_many(keys: list[tuple[str, str]]) -> dict[tuple[str, str], str]:
        calls.append(len(keys))
        return {key: f"{len(calls)} {key}" for key in keys}

    keys = [("x", "y:z"), ("x:y", "z"), *(("o", str(name)) for name in range(500))]
    first = load_many(keys)
    assert load_many(keys) == first and len(set(first.values())) == 502 and calls == [500, 2]
    bare.org.invalidate("x")
    assert bare.member.get("x", "y:z").startswith("3") and bare.member.get(org="x:y", name="z").startswith("1")


def test_overlapping_batches_load_each_key_once(bare):
    loaded = []

    @bare.profile.batch_source
    def load_many(ids: list[int]) -> dict[int, int]:
        loaded.extend(ids)
        return {id: id for id in ids}

    wanted = [[(start + step) % 12 for step in range(8)] for start in range(6)]
    assert in_parallel(6, lambda index: list(load_many(wanted[index]).values())) == wanted
    assert sorted(loaded) == list(range(12))


def test_the_local_cache_is_bounded_and_sees_own_changes_at_once(app, db, trips, new_client):
    def is_local(id):
        trips.clear()
        app.banner.get(id)
        return not trips

    assert [is_local(1) for _ in range(3)] == [False, False, True] and app.banner.stats.local_hits == 1
    for invalidate in lambda: app.banner.invalidate(1), app.banners.invalidate:
        db.rows[1] += 1
        invalidate()
        assert not db.is_hit(app.banner, 1) and [is_local(1), is_local(1)] == [False, True]
    for id in 2, 2, 3, 3, 1, 4, 4:
        app.banner.get(id)
    assert [is_local(id) for id in (1, 3, 4, 2)] == [True, True, True, False]
    db.rows[3] = 1
    app.banner.invalidate(3)
    assert exit_code(spawn(db.is_hit, app.banner, 3)) == 0
    # Another process's change shows after `staleness`.
    db.rows[4] = 1
    new_client().banner.invalidate_sync(4)
    assert app.banner.get(4) == Row(0)
    app.banner._entries.local.staleness = 0.05
    until(lambda: app.banner.get(4) == Row(1))
