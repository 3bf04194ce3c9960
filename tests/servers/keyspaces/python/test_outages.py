"""Servers that freeze, die, or are not who they claim to be. The last test leaves the primary killed."""

import contextlib
import dataclasses
import os
import signal
import subprocess
import sys
import threading

import pytest
from app._runtime.housekeeper import Invalidation
from support import LONG, Client, Row, connect, in_parallel, until


@contextlib.contextmanager
def frozen(servers, roles=("master", "slave")):
    pids = [info["process_id"] for info in servers.everywhere("INFO") if info["role"] in roles]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def test_a_certificate_must_have_the_declared_name(bare, cache):
    cache.servers = dataclasses.replace(cache.servers, name="other")
    bare.profile.peek(Row, 1)
    assert bare.profile.stats.errors == cache.servers.tls


def test_a_missing_password_is_not_an_outage(bare, cache):
    cache.servers = dataclasses.replace(cache.servers, password="env:NOT_SET")
    with pytest.raises(RuntimeError, match="password from the environment variable NOT_SET"):
        bare.profile.peek(Row, 1)


def test_a_frozen_cache_delays_only_the_first_calls(app, cache, db, servers):
    cache.budget, cache.cooldown = 0.6, 10 * LONG
    until(lambda: db.is_hit(app.profile, 1) or setattr(cache.breaker, "failures", 0))
    with frozen(servers):
        assert in_parallel(50, lambda _: app.profile.get(1)) == [Row(0)] * 50
        timeouts = cache.breaker.failures
        for value in range(1, 21):
            with app.user.changing(1):
                db.rows[1] = value
            assert not app.user.invalidate(1) and app.profile.get(1) == Row(value)
        assert cache.breaker.failures == timeouts > 0, "they have waited for the cache"
    # The retry of the invalidation notices that it is back.
    until(lambda: not cache.housekeeper.owed)
    cache.cooldown = cache.breaker.retry_at = 0
    until(lambda: db.is_hit(app.profile, 1))


def test_an_invalidation_is_repeated_until_a_replica_confirms_it(app, cache, servers, caplog):
    assert app.settings.invalidate(1)  # So the next one finds nothing to delete.
    cache.budget = 3
    with frozen(servers, roles=["slave"]):
        is_confirmed = app.settings.invalidate(1)
        # The spec only sets `wait-for-replica` if there are replicas.
        assert is_confirmed == (len(servers.nodes) == 1) == (not cache.housekeeper.owed)
        assert is_confirmed or "no replica has confirmed a change of settings:{1}" in caplog.text
    assert not cache.breaker.failures
    until(lambda: not cache.housekeeper.owed)


def test_a_shard_that_is_down_holds_up_no_other(module, cache, monkeypatch):
    """With simulated shards: in a real cluster, one that is down stops the others after a few seconds."""
    release, sent, driver = threading.Event(), [], cache.sync_driver

    async def send(*stages, **_):
        key = stages[-1][0][1]
        if key.startswith("user:0"):
            release.wait(LONG)
            raise module.CacheDown
        sent.append(key)

    monkeypatch.setattr(driver, "send", send)
    monkeypatch.setattr(driver, "shard", lambda key: key.startswith("user:0"))
    cache.lease = 0.05
    for key in "user:0", "user:1":
        cache.housekeeper.keep_alive(lambda driver, key=key: driver.send([("ZADD", key)]))
    until(lambda: len(sent) > 2)
    cache.housekeeper.heartbeats.clear()
    release.set()
    cache.housekeeper.owed |= {key: Invalidation(key, False) for key in [*(f"user:0{n}" for n in range(99)), "user:2"]}
    cache.housekeeper.finish()
    assert "user:2" in sent


def test_a_script_delivers_its_invalidations_before_it_ends(module, db):
    module.profile.source(db.load)
    module.profile.get_sync(1)
    script = """import app
cache = app.deployments["main"]
cache.budget, cache.breaker.failures, cache.breaker.retry_at = 60, 3, float("inf")
assert not app.user.invalidate_sync(1)"""
    subprocess.run([sys.executable, "-c", script], check=True)
    assert module.profile.peek_sync(Row, 1) is None


def test_the_primary_is_killed(module, cache, db, servers):
    clients = [Client(module, is_async).settings for is_async in (False, True)]

    def is_cached(settings):
        assert settings.get(11) == Row(1)
        return settings.peek(Row, 11)

    module.settings.source(db.load)
    cache.budget, cache.cooldown, cache.lease = 1, 0, 1
    until(lambda: all(settings.get(11) and settings.peek(Row, 11) for settings in clients))
    db.rows[11] = 1
    until(lambda: clients[0].invalidate(11))
    port = servers.client.get_node_from_key("11").port if cache.cluster else servers.addresses[0][1]
    [pid] = [info["process_id"] for info in servers.everywhere("INFO") if info["tcp_port"] == port]
    if cache.cluster:
        servers.everywhere("CONFIG SET", "cluster-node-timeout", 2000)
    os.kill(pid, signal.SIGKILL)
    if cache.sentinels:
        [sentinel] = connect(dataclasses.replace(cache.sentinels, user="sentinel"))
        sentinel.execute_command("SENTINEL", "SET", "main", "down-after-milliseconds", 2000)
    for settings in clients:
        assert not is_cached(settings) if len(servers.nodes) == 1 else until(lambda: is_cached(settings))
