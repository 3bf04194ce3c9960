"""What the rendered clients must get right. Runs next to them, and ends with their primary killed."""

import asyncio
import contextlib
import dataclasses
import itertools
import logging
import multiprocessing
import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import app
import game
import viewer
from redis.asyncio import Redis
from redis.exceptions import NoPermissionError

logging.disable(logging.ERROR)
cache = app.deployments["main"]
# Only the scenarios about outages may run out of time.
for module in app, game, viewer:
    module.deployments["main"].budget = module.deployments["main"].lease = 30
ADMIN = dataclasses.replace(cache.servers, user="harness")
processes = multiprocessing.get_context("fork")
# The database, and counters that child processes share.
rows, revisions = processes.RawArray("q", 1000), processes.RawArray("q", 1000)
loads, steps = processes.Value("i"), processes.Value("i")
# Awaited after the database was read or written.
after_load = after_save = None


@dataclasses.dataclass
class Row:
    value: int


def count(counter):
    with counter.get_lock():
        counter.value += 1


async def load(id: int) -> Row | None:
    row = Row(rows[id]) if id >= 0 else None
    count(loads)
    if after_load:
        await after_load()
    return row


for keyspace in app.profile, app.settings, app.cart:
    keyspace.source(load)


@app.member.source
def load_member(org: str, name: str) -> str:
    return f"{org} {name} {rows[0]}"


@app.settings.sink
async def save(row, id):
    rows[id] = row.value
    if after_save:
        await after_save(row)


@app.cart.sink
async def save_later(row, revision, id):
    if revision > revisions[id]:
        rows[id], revisions[id] = row.value, revision
    if after_save:
        await after_save(row)


async def until(condition):
    async with asyncio.timeout(60):
        while not (await met if asyncio.iscoroutine(met := condition()) else met):
            await asyncio.sleep(0.01)


def spawn(work):
    child = processes.Process(target=lambda: asyncio.run(work()), daemon=True)
    child.start()
    return child


async def ends(child, code):
    await until(lambda: child.exitcode is not None)
    assert child.exitcode == code


def die(*_):
    os.kill(os.getpid(), signal.SIGKILL)


async def everywhere(*command):
    return await asyncio.gather(*(node.execute_command(*command) for node in nodes))


async def is_hit(id):
    before = loads.value
    assert await app.profile(id=id) == Row(rows[id])
    return loads.value == before


async def values_and_keys_round_trip():
    for keyspace, id, expected in [(app.profile, 1, Row(0)), (app.settings, 1, Row(0)), (app.settings, -1, None)] * 2:
        assert await keyspace(id=id) == expected
    assert app.settings.stats == app.Stats(hits=2, misses=2, loads=2, errors=0)
    assert await app.member(org="x", name="y:z") != await app.member(org="x:y", name="z")
    assert await viewer.profile.peek(Row, id=1) == Row(0) and await viewer.profile.peek(Row, id=2) is None
    assert 3100 < await admin.ttl("user:1:profile") <= 3600
    await admin.set("user:1:profile", "from an older release")
    assert not await is_hit(1) and await is_hit(1)


async def many_callers_compute_once():
    async def fifty():
        global after_load
        after_load = lambda: until(lambda: steps.value == 4)
        app.profile.stats.misses = 0
        callers = asyncio.gather(*(app.profile(id=3) for _ in range(50)))
        await until(lambda: app.profile.stats.misses == 50)
        count(steps)
        assert await callers == [Row(0)] * 50

    await asyncio.gather(*(app.profile(id=2) for _ in range(200)))
    assert loads.value == 1
    await asyncio.gather(*(ends(spawn(fifty), 0) for _ in range(4)))
    assert loads.value == 2


async def an_invalidation_overtakes_a_slow_load():
    global after_load
    after_load = (done := asyncio.Event()).wait
    slow = asyncio.create_task(app.profile(id=4))
    await until(lambda: loads.value == 1)
    rows[4], after_load = 1, None
    assert await app.user.invalidate(id=4)
    assert await app.profile(id=4) == Row(1)
    done.set()
    assert await slow == Row(0)
    await until(lambda: is_hit(4))


async def the_last_of_racing_writers_wins():
    global after_save
    after_save = lambda row: until(lambda: row.value == 2 or steps.value)
    first = asyncio.create_task(app.settings.put(Row(1), id=5))
    await until(lambda: rows[5] == 1)
    await app.settings.put(Row(2), id=5)
    count(steps)
    await first
    assert await app.settings.peek(Row, id=5) == Row(2)


async def a_writer_dies_after_its_commit():
    async def writer():
        async with app.user.changing(id=6):
            count(steps)
            await until(lambda: steps.value == 2)
            rows[6] = 1
            die()

    await until(lambda: is_hit(6))
    child = spawn(writer)
    await until(lambda: steps.value == 1)
    async with app.user.changing(id=6):  # The end of a second writer must not end the protection of the first.
        pass
    assert not await is_hit(6)
    count(steps)
    await ends(child, -9)
    assert not await is_hit(6)
    assert 0 < await admin.ttl("user:6#tag:user#writers") <= cache.lease


async def a_loader_dies_with_the_lock():
    async def loader():
        global after_load
        after_load, cache.lease = die, 0.5
        await app.profile(id=7)

    await ends(spawn(loader), -9)
    assert not await is_hit(7) and await is_hit(7)


async def a_hung_load_is_not_shared_forever():
    global after_load
    after_load, cache.lease = (done := asyncio.Event()).wait, 0.3
    hung = asyncio.create_task(app.profile(id=12))
    await until(lambda: loads.value == 1 and not app.profile._flights)
    after_load, cache.lease = None, 30
    assert not await is_hit(12)
    done.set()
    await hung


async def a_write_commits_after_its_caller_gave_up():
    with contextlib.suppress(TimeoutError), app.blocking_with(app.user.changing(id=13)):
        raise TimeoutError
    await app.profile(id=13)
    rows[13] = 1
    assert not await is_hit(13)


async def a_delayed_write_does_not_replace_a_later_one():
    with mock.patch.object(cache, "send", wraps=cache.send) as send:
        await app.cart.put(Row(1), id=14)
    await app.cart.put(Row(2), id=14)
    for _ in "while the later one is queued", "after it was saved":
        await cache.send(*send.call_args.args)
        await app.cart.flush()
        assert await app.cart(id=14) == Row(rows[14]) == Row(2)


async def one_tag_covers_300_entries():
    read = lambda: asyncio.gather(*(app.member(org="o", name=str(name)) for name in range(300)))
    await read()
    rows[0] = 1
    assert all(value.endswith(" 0") for value in await read())
    await app.org.invalidate(org="o")
    assert all(value.endswith(" 1") for value in await read())


async def a_full_server_still_invalidates():
    await until(lambda: is_hit(8))
    await everywhere("CONFIG SET", "maxmemory", 1)
    async with app.user.changing(id=8):
        rows[8] = 1
    assert not await is_hit(8) and not cache.owed
    await everywhere("CONFIG SET", "maxmemory", 0)


async def ten_killed_workers_lose_nothing():
    global after_save

    async def worker():
        global after_save
        saves = itertools.count()
        after_save = lambda _: die() if next(saves) == 5 + round else asyncio.sleep(0)
        while True:
            await app.cart.flush()

    accepted = {}
    for round in range(10):
        child = spawn(worker)
        for id in range(100 + 25 * round, 150 + 25 * round):
            await app.cart.put(Row(round + 1), id=id)
            accepted[id] = round + 1
        await ends(child, -9)
    assert all([await app.cart(id=id) == Row(value) for id, value in list(accepted.items())[::10]])
    await app.cart.flush()
    assert all(rows[id] == value for id, value in accepted.items())
    # A write that arrives while the previous one is saved stays in the queue.
    after_save = lambda row: app.cart.put(Row(99), id=100) if row.value == 98 else asyncio.sleep(0)
    await app.cart.put(Row(98), id=100)
    assert [await app.cart.flush() for _ in range(3)] == [1, 1, 0] and await app.cart(id=100) == Row(99)
    return "500 acknowledged writes"


async def threads_use_the_blocking_wrapper():
    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(lambda _: app.blocking(app.profile(id=9)), range(8))) == [Row(0)] * 8
    assert loads.value == 1
    with app.blocking_with(app.user.changing(id=9)):
        rows[9] = 1
    assert not await is_hit(9)


async def every_right_is_needed_and_nothing_else_is_allowed():
    assert not any(await everywhere("ACL LOG")), await everywhere("ACL LOG")
    ids = itertools.count(500)

    async def is_refused():
        id = next(ids)
        await everywhere("ACL LOG", "RESET")
        with contextlib.suppress(app.CacheDown):
            await app.profile(id=id)
            await app.member(org="o", name=str(id))
            await app.settings.put(Row(1), id=id)
            await app.cart(id=id)
            await app.cart.put(Row(1), id=id)
            await app.cart.flush()
            if cache.cluster:
                await cache.send(("GET", "settings:{0}"))
        return any(await everywhere("ACL LOG"))

    if cache.cluster:  # A slot on its way needs ASKING.
        slot, port = admin.keyslot("0"), admin.get_node_from_key("0").port
        source, target, _ = sorted(nodes[::2], key=lambda node: node.get_connection_kwargs()["port"] != port)
        for node, way, other in (target, "IMPORTING", source), (source, "MIGRATING", target):
            await node.execute_command("CLUSTER", "SETSLOT", slot, way, await other.execute_command("CLUSTER", "MYID"))
    [rules] = [line.split()[2:] for line in await nodes[0].acl_list() if line.startswith("user app ")]
    # These are for other clients with the same login.
    ordinary = ("+client|", "+ping", "+select")
    rights = [rule for rule in rules if rule[0] in "+~%" and not rule.startswith(ordinary)]
    # The others are the same as on a single server.
    rights = [right for right in rights if len(nodes) == 1 or right in ("+wait", "+asking", "+command", "+cluster|slots")]
    for right in [*rights, None]:
        await everywhere("ACL SETUSER", "app", "reset", *(rule for rule in rules if rule != right))
        await until(lambda: cache.owed.clear() or not cache._retrying or cache._retrying.done())
        await cache.close()
        assert await is_refused() == (right is not None), right
    if cache.cluster:
        for node in source, target:
            await node.execute_command("CLUSTER", "SETSLOT", slot, "STABLE")

    own, player, reader = (module.deployments["main"].connect() for module in (app, game, viewer))
    scores = game.scores.key()
    assert await player.zadd(scores, {"ada": 1}) and await reader.zscore(scores, "ada") == 1
    for call in [
        *(own.flushall(), own.keys(), own.config_get(), own.publish("a", 1), own.delete(scores), own.get("other")),
        *(player.delete("user:1#tag:user"), player.zadd("user:1#tag:user#writers", {"a": 1}), player.get(scores)),
        *(reader.delete("user:1#tag:user"), reader.zadd(scores, {"ada": 2}), reader.get("cart:1")),
    ]:
        with contextlib.suppress(NoPermissionError):
            raise AssertionError(await call)
    return f"{len(rights)} rights"


async def a_certificate_for_another_name_is_refused():
    if cache.servers.tls:
        other = dataclasses.replace(cache, servers=dataclasses.replace(cache.servers, name="other"))
        with contextlib.suppress(app.CacheDown):
            raise AssertionError(await other.send(("GET", "cart:1")))


async def the_cache_freezes():
    await until(lambda: is_hit(10))
    await cache.close()
    cache.budget, cache.cooldown, times = 1, 2, []
    pids = [info["process_id"] for info in await everywhere("INFO")]
    await until(lambda: is_hit(10))
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    for _ in range(2):
        start = time.monotonic()
        assert await asyncio.gather(*(app.profile(id=10) for _ in range(100))) == [Row(0)] * 100
        times.append(time.monotonic() - start)
    rows[10] = 1
    assert not await app.user.invalidate(id=10)
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
    await until(lambda: is_hit(10))
    assert not cache.owed and times[1] < times[0] < 10
    return f"100 callers took {times[0]:.2f} s, then {times[1]:.2f} s"


async def the_primary_is_killed():
    async def is_cached():
        assert await app.settings(id=11) == Row(1)
        return await app.settings.peek(Row, id=11)

    await app.settings(id=11)
    rows[11] = 1
    await until(lambda: app.settings.invalidate(id=11))
    port = admin.get_node_from_key("11").port if cache.cluster else cache.servers.addresses[0][1]
    [pid] = [info["process_id"] for info in await everywhere("INFO") if info["tcp_port"] == port]
    if cache.cluster:
        await everywhere("CONFIG SET", "cluster-node-timeout", 2000)
    os.kill(pid, signal.SIGKILL)
    if cache.sentinels:
        await connect(cache.sentinels)[0].execute_command("SENTINEL", "SET", "main", "down-after-milliseconds", 2000)
    start = time.monotonic()
    if len(nodes) == 1:
        assert not await is_cached()
    else:
        await until(is_cached)
        return f"cached again after {time.monotonic() - start:.1f} s"


def connect(endpoint):
    return [Redis(host=host, port=port, **endpoint.options(30, 1)) for host, port in endpoint.addresses]


async def main():
    global admin, nodes, after_load, after_save
    admin, nodes = dataclasses.replace(cache, servers=ADMIN).connect(), connect(ADMIN)
    cache.cooldown = 0
    await everywhere("ACL LOG", "RESET")
    for scenario in [
        values_and_keys_round_trip,
        many_callers_compute_once,
        an_invalidation_overtakes_a_slow_load,
        the_last_of_racing_writers_wins,
        a_writer_dies_after_its_commit,
        a_loader_dies_with_the_lock,
        a_hung_load_is_not_shared_forever,
        a_write_commits_after_its_caller_gave_up,
        a_delayed_write_does_not_replace_a_later_one,
        one_tag_covers_300_entries,
        a_full_server_still_invalidates,
        ten_killed_workers_lose_nothing,
        threads_use_the_blocking_wrapper,
        every_right_is_needed_and_nothing_else_is_allowed,
        a_certificate_for_another_name_is_refused,
        the_cache_freezes,
        the_primary_is_killed,
    ]:
        loads.value, steps.value, after_load, after_save = 0, 0, None, None
        print(scenario.__name__, await asyncio.wait_for(scenario(), 180) or "", flush=True)


asyncio.run(main())
