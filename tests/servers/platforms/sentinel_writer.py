"""Writes through redis-py's Sentinel client, as an application does, and counts the acknowledged writes that are lost.

usage: sentinel_writer.py SETTINGS

SETTINGS is JSON with `sentinels`, `name`, and the keyword arguments of the connections to each `sentinel` and `server`.
For each line of input, it waits for 20 more writes, and prints how many of all acknowledged writes the primary lacks.
"""
import itertools
import json
import sys
import threading
import time

from redis import RedisError, Sentinel

settings = json.loads(sys.argv[1])
sentinel = Sentinel(
    [tuple(address) for address in settings["sentinels"]],
    sentinel_kwargs={"socket_timeout": 5, **settings["sentinel"]},
    socket_timeout=5,
    **settings["server"],
)
primary = sentinel.master_for(settings["name"])
acknowledged = []


def write():
    for number in itertools.count():
        try:
            primary.sadd("written", number)
            acknowledged.append(number)
        except RedisError:
            pass
        time.sleep(0.02)


threading.Thread(target=write, daemon=True).start()
for _ in sys.stdin:
    wanted = len(acknowledged) + 20
    deadline = time.monotonic() + 120
    while len(acknowledged) < wanted:
        assert time.monotonic() < deadline, "the set takes no writes"
        time.sleep(0.05)
    expected = set(acknowledged)
    print(len(expected - {int(number) for number in primary.smembers("written")}), flush=True)
