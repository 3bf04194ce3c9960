"""The queue: nothing is lost, saved twice without need, or saved after a later change."""

import threading

import pytest
from support import LONG, Row, background, die, exit_code, in_parallel, spawn, start, until, wait_for

QUEUE = "cart:#cart#queue"
BLOCKS = {
    "entry": lambda app: app.cart.changing(1),
    "tag": lambda app: app.shopper.changing(1),
    "tag_of_all": lambda app: app.carts.changing(),
}


def test_a_write_is_visible_at_once_and_saved_later(app, db, servers):
    app.cart.get(1)
    app.cart.put(Row(1), 1)
    app.cart.put(Row(2), id=1)
    assert app.cart.get(1) == Row(2) and db.rows[1] == 0
    assert [app.cart.flush(), app.cart.flush()] == [1, 0] and not servers.client.exists(QUEUE)
    assert app.cart.get(1) == Row(db.rows[1]) == Row(2)


@pytest.mark.parametrize("block", BLOCKS)
def test_a_deleted_row_stays_deleted(app, db, block):
    app.cart.put(Row(1), 1)
    with BLOCKS[block](app):
        assert db.rows[1] == 1
        db.delete(1)
    assert app.cart.flush() == 0 and app.cart.get(1) is None


def test_a_change_waits_for_the_worker_that_is_saving(app, db, trips):
    release = threading.Event()
    db.after_save = lambda _: release.wait(LONG)
    app.cart.put(Row(1), 1)
    worker = background(app.cart.flush)
    until(lambda: db.saves == 1)
    trips.clear()
    change = background(app.cart.changing(1).__enter__)
    until(lambda: len(trips) > 2)
    assert not change.done()
    release.set()
    change.result(LONG)
    assert worker.result(LONG) == db.saves == 1


def test_without_a_sink_a_change_waits_for_a_worker(app, db, new_client):
    web = new_client()
    app.cart.put(Row(1), 1)
    web.deployments["main"].lease = 0.05
    with pytest.raises(TimeoutError, match="the queued write to cart:1"), web.shopper.changing(1):
        db.delete(1)
    app.cart.flush()
    with web.shopper.changing(1):
        assert db.rows[1] == 1


def test_a_sink_can_use_changing(module, db):
    module.cart.source(db.load)

    @module.cart.sink
    def save(row, revision, id):
        with module.carts.changing(), module.cart.changing(id):
            db.save_later(row, revision, id)
        if id == 1:
            with module.cart.changing(2):
                db.delete(2)

    module.cart.put_sync(Row(1), 1)
    module.cart.put_sync(Row(1), 2)
    assert background(module.cart.flush_sync).result(LONG / 2) > 0
    assert module.cart.get_many_sync([1, 2]) == {1: Row(1)}


def test_a_cancelled_flush_keeps_its_claim_while_its_thread_runs(module, cache, db, servers):
    release = threading.Event()
    db.after_save = lambda _: release.wait(LONG)
    module.cart.source(db.load)
    module.cart.sink(db.save_later)
    module.cart.put_sync(Row(1), 1)
    flush = start(module.cart.flush())
    until(lambda: db.saves == 1)
    flush.cancel()
    assert wait_for(module.cart.flush()) == 0 and cache.housekeeper.heartbeats
    release.set()
    until(lambda: not servers.client.exists(QUEUE))


def test_concurrent_workers_save_each_write_once(app, db):
    together = threading.Barrier(4)
    db.after_save = lambda _: db.saves > 4 or together.wait(LONG)
    for id in range(40):
        app.cart.put(Row(1), id)
    assert sum(in_parallel(4, lambda _: app.cart.flush())) == db.saves == 40


def test_a_write_during_the_save_of_the_last_one_stays_queued(app, db):
    db.after_save = lambda id: db.rows[id] == 1 and app.cart.put(Row(2), id)
    app.cart.put(Row(1), 1)
    assert [app.cart.flush() for _ in range(3)] == [1, 1, 0] and db.rows[1] == 2


def test_a_delayed_write_does_not_replace_a_later_one(app, db, servers, trips):
    app.cart.put(Row(1), 1)
    [delayed] = trips[-1]
    app.cart.put(Row(2), 1)
    for _ in "while the later one is queued", "after it was saved":
        servers.client.execute_command(*delayed)
        app.cart.flush()
        assert app.cart.get(1) == Row(db.rows[1]) == Row(2)


def test_a_write_that_fails_stays_and_holds_up_no_other(app, db, caplog, servers):
    db.after_save = lambda id: 1 / id
    servers.client.hset(QUEUE, '{"id":5}', "1 {}")
    for id in range(3):
        app.cart.put(Row(1), id)
    assert app.cart.flush() == 2 and "[0] in cart:#cart#queue" in caplog.text and '{"id":5}' in caplog.text
    with pytest.raises(ZeroDivisionError), app.cart.changing(0):
        pytest.fail("it would overtake the write")
    db.after_save = lambda _: None
    assert app.cart.flush() == 1 and servers.client.hlen(QUEUE) == 1


def test_another_worker_takes_over_from_a_dead_one(app, cache, db):
    def worker():
        db.after_save, cache.lease = die, 0.2
        app.cart.flush()

    app.cart.put(Row(1), 1)
    assert exit_code(spawn(worker)) == -9
    until(app.cart.flush)
    assert db.saves == 2 and app.cart.flush() == 0


def test_a_slow_worker_renews_its_claim(app, cache, db, servers):
    def renewed(_):
        first = servers.client.hget(QUEUE, "#[1]")
        until(lambda: servers.client.hget(QUEUE, "#[1]") != first)

    app.cart.put(Row(1), 1)
    db.after_save, cache.lease = renewed, 0.3
    assert app.cart.flush() == 1 and not servers.client.exists(QUEUE)


def test_a_full_server_can_be_flushed(app, db, servers):
    app.cart.put(Row(1), 1)
    servers.everywhere("CONFIG SET", "maxmemory", 1)
    try:
        with pytest.raises(app.CacheDown, match="maxmemory"):
            app.cart.put(Row(2), 2)
        assert app.cart.flush() == 1 and db.rows[1] == 1
    finally:
        servers.everywhere("CONFIG SET", "maxmemory", 0)


def test_writes_outlive_a_new_parameter_name_and_a_new_encoding(app, db, cache):
    def key(user_id: int) -> str:
        return f"cart:{user_id}"

    app.cart.put(Row(1), 1)
    renamed = type(app.cart.target)("cart", cache, key, 60, queue=QUEUE, layout=b"next", encoding="msgpack")

    @renamed.source
    def load(user_id: int) -> Row | None: ...

    renamed.sink(lambda row, revision, user_id: db.save_later(row, revision, user_id))
    assert load(1) == Row(1) and renamed.flush_sync() == db.rows[1] == 1
