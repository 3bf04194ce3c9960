"""Uses redis-py at its default settings. Each line of input runs one round, which prints `ok` or `error: TEXT`."""

import os
import sys
import uuid

import redis
from redis.cluster import ClusterNode


def connect():
    pairs = [address.split(":") for address in os.environ["ADDRESSES"].split(",")]
    addresses = [(host, int(port)) for host, port in pairs]
    login = {"username": os.environ["USERNAME"], "password": os.environ["PASSWORD"]}
    if os.environ["TOPOLOGY"] == "cluster":
        return redis.RedisCluster(startup_nodes=[ClusterNode(*address) for address in addresses], **login)
    if os.environ["TOPOLOGY"] == "sentinel":
        sentinels = redis.Sentinel(addresses, sentinel_kwargs={"password": os.getenv("SENTINEL_PASSWORD")})
        return sentinels.master_for(os.environ["MASTER_NAME"], **login)
    return redis.Redis(*addresses[0], **login)


def exercise(client, key):
    value = uuid.uuid4().hex.encode()
    client.set(key, value)
    assert client.get(key) == value, "wrong result of GET"

    replies = client.pipeline(transaction=False).append(key, "p").get(key).execute()
    assert replies[1] == value + b"p", "wrong result of the pipeline"

    replies = client.pipeline(transaction=True).append(key, "t").get(key).execute()
    assert replies[1] == value + b"pt", "wrong result of the transaction"

    script = client.register_script("return redis.call('GET', KEYS[1])")
    assert script(keys=[key]) == value + b"pt", "wrong result of the script"

    # The name is new each time, because a failed round can leave its lock behind.
    with client.lock(f"{key}:{uuid.uuid4()}", timeout=60) as lock:
        assert lock.owned(), "the lock was not taken"
    assert not lock.locked(), "the lock was not released"


def run_rounds():
    client = connect()
    for _ in sys.stdin:
        try:
            # In a cluster of three shards, these tags reach all of them.
            for tag in ["{a}", "{b}", "{c}"]:
                exercise(client, os.environ["PREFIX"] + tag + "redis-py")
            print("ok", flush=True)
        except Exception as error:
            print(f"error: {type(error).__name__}: {error}".replace("\n", " "), flush=True)


if __name__ == "__main__":
    run_rounds()
