"""Queues numbered jobs with redis-py, and takes them with BRPOP, on a busy server.

The first round waits until jobs flow. The second one stops them, and checks that each has arrived exactly once.
"""

import itertools
import random
import sys
import threading
import time

import redis
from redis_py import connect

# In a cluster, this tag is in the first shard.
SCHEDULED, QUEUE = "{b}scheduled", "{b}jobs"
ENQUEUE = "for i = 1, 5e5 do end while redis.call('RPOPLPUSH', KEYS[1], KEYS[2]) do end"
client = connect()
numbers = itertools.count()
received = []
is_flowing, is_ending = threading.Event(), threading.Event()


def retry(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except (redis.RedisError, redis.exceptions.RedisClusterException):
            time.sleep(0.01)


def produce():
    while not is_ending.is_set():
        retry(client.lpush, SCHEDULED, next(numbers))
        time.sleep(random.uniform(0, 0.02))


def enqueue_scheduled():
    """The padding spreads the pipeline over many turns of the server's event loop. Each turn then starts with a slow
    command that hands out jobs, so there are always unsent replies when a switchover's command runs."""
    pipeline = client.pipeline(transaction=False)
    for _ in range(30):
        pipeline.execute_command("EVAL", ENQUEUE, 2, SCHEDULED, QUEUE, "x" * 16_000)
    pipeline.execute()


def schedule():
    while not is_ending.is_set():
        retry(enqueue_scheduled)


def work():
    while True:
        match retry(client.brpop, QUEUE, 1):
            case (_, b"end"):
                return
            case (_, job):
                received.append(int(job))
                is_flowing.set()


def start(function, count):
    threads = [threading.Thread(target=function, daemon=True) for _ in range(count)]
    for thread in threads:
        thread.start()
    return threads


input()
workers = start(work, 16)
others = start(produce, 8) + start(schedule, 1)
print("ok" if is_flowing.wait(60) else "error: no job arrives", flush=True)

input()
is_ending.set()
for thread in others:
    thread.join()
retry(enqueue_scheduled)
retry(client.lpush, QUEUE, *["end"] * len(workers))
for thread in workers:
    thread.join()
sent, distinct = next(numbers), len(set(received))
summary = f"of {sent} jobs, {sent - distinct} were lost and {len(received) - distinct} repeated"
print(f"redis-py: {summary}", file=sys.stderr)
print("ok" if sent == distinct == len(received) else f"error: {summary}", flush=True)
