"""Writes through redis-py, as an application does, and finds the acknowledged writes that are lost.

usage: stock_writer.py SETTINGS

SETTINGS is JSON with the keyword arguments of the connections to each `server`. For a cluster, it has some `nodes`.
For Sentinel, it has `sentinels`, `name`, and the keyword arguments for each `sentinel`. Otherwise `server` has the host and the port.
Its keys begin with `prefix`, if there is one.

For each line of input, it waits for 20 more writes. Then it prints when each write that is newly found to be lost was
acknowledged, as JSON, in seconds since 1970.
"""
import functools
import itertools
import json
import sys
import threading
import time

from redis import Redis, RedisError, Sentinel
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException

settings = json.loads(sys.argv[1])
# Enough for every shard of a small cluster.
KEYS = [f"{settings.get('prefix', '')}written:{number}" for number in range(10)]
ERRORS = (RedisError, RedisClusterException)
acknowledged = {}
last_error = None


@functools.lru_cache
def client():
    if "nodes" in settings:
        nodes = [ClusterNode(*address) for address in settings["nodes"]]
        # By default, it forgets these names, and only remembers the nodes that the cluster has named last.
        return RedisCluster(startup_nodes=nodes, dynamic_startup_nodes=False, socket_timeout=5, **settings["server"])
    if "sentinels" not in settings:
        return Redis(**settings["server"])
    sentinel = Sentinel(
        [tuple(address) for address in settings["sentinels"]],
        sentinel_kwargs={"socket_timeout": 5, **settings["sentinel"]},
        socket_timeout=5,
        **settings["server"],
    )
    return sentinel.master_for(settings["name"])


def retry(action):
    global last_error
    while True:
        try:
            return action()
        except ERRORS as error:
            last_error = error
            time.sleep(0.1)


def write():
    # Several writers share the keys, so each has numbers of its own.
    for number in itertools.count(time.time_ns() // 1000):
        retry(lambda: client().sadd(KEYS[number % len(KEYS)], number))
        acknowledged[number] = time.time()
        time.sleep(0.02)


threading.Thread(target=write, daemon=True).start()
reported = set()
for _ in sys.stdin:
    wanted = len(acknowledged) + 20
    deadline = time.monotonic() + 180
    while len(acknowledged) < wanted:
        assert time.monotonic() < deadline, f"the servers take no writes: {last_error!r}"
        time.sleep(0.05)
    expected = acknowledged.copy()
    found = {int(number) for key in KEYS for number in retry(lambda: client().smembers(key))}
    lost = expected.keys() - found - reported
    reported |= lost
    times = list(expected.values())
    stall = max(later - earlier for earlier, later in zip(times, times[1:]))
    print(f"{len(times)} writes, {len(reported)} lost, longest stall {stall:.1f} s", file=sys.stderr)
    print(json.dumps(sorted(expected[number] for number in lost)), flush=True)
