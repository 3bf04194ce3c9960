"""Writes through redis-py, as an application does, and finds the acknowledged writes that are lost.

usage: stock_writer.py SETTINGS

SETTINGS is JSON with the keyword arguments of the connections to each `server`. For a cluster, it has some `nodes`.
For Sentinel, it has `sentinels`, `name`, and the keyword arguments for each `sentinel`. Otherwise `server` has the host and the port.
Its keys begin with `prefix`, if there is one.

Each key has a thread with its own client, so that a shard which does not answer stops no writes to the others.

For each line of input, it waits for two more writes to each key. Then it prints when each write that is newly found to
be lost was acknowledged, as JSON, in seconds since 1970.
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
counts = dict.fromkeys(KEYS, 0)
last_error = None


@functools.lru_cache
def client(_key):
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


def write(index, key):
    # Several writers share the keys, so each has numbers of its own.
    for number in itertools.count(started + index, len(KEYS)):
        retry(lambda: client(key).sadd(key, number))
        acknowledged[number] = time.time()
        counts[key] += 1
        time.sleep(0.2)


started = time.time_ns() // 1000
for index, key in enumerate(KEYS):
    threading.Thread(target=write, args=(index, key), daemon=True).start()
    time.sleep(0.02)
reported = set()
for _ in sys.stdin:
    before = counts.copy()
    deadline = time.monotonic() + 180
    while any(counts[key] < before[key] + 2 for key in KEYS):
        assert time.monotonic() < deadline, f"the servers take no writes: {last_error!r}"
        time.sleep(0.05)
    expected = acknowledged.copy()
    found = {int(number) for key in KEYS for number in retry(lambda: client(key).smembers(key))}
    lost = expected.keys() - found - reported
    reported |= lost
    times = list(expected.values())
    stall = max(later - earlier for earlier, later in zip(times, times[1:]))
    print(f"{len(times)} writes, {len(reported)} lost, longest stall {stall:.1f} s", file=sys.stderr)
    print(json.dumps(sorted(expected[number] for number in lost)), flush=True)
