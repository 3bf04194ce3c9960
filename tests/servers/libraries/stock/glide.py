"""Uses Valkey GLIDE at its default settings. Each line of input runs one round, which prints `ok` or `error: TEXT`."""

import os
import sys
import uuid

import glide_sync as glide

TOPOLOGY = os.environ["TOPOLOGY"]


def connect():
    assert TOPOLOGY != "sentinel", "GLIDE does not support Sentinel"
    pairs = [address.split(":") for address in os.environ["ADDRESSES"].split(",")]
    addresses = [glide.NodeAddress(host, int(port)) for host, port in pairs]
    login = glide.ServerCredentials(username=os.environ["USERNAME"], password=os.environ["PASSWORD"])
    if TOPOLOGY == "cluster":
        return glide.GlideClusterClient.create(glide.GlideClusterClientConfiguration(addresses, credentials=login))
    return glide.GlideClient.create(glide.GlideClientConfiguration(addresses, credentials=login))


def exercise(client, key):
    value = uuid.uuid4().hex.encode()
    client.set(key, value)
    assert client.get(key) == value, "wrong result of GET"

    batch = glide.ClusterBatch if TOPOLOGY == "cluster" else glide.Batch
    replies = client.exec(batch(is_atomic=False).append(key, "p").get(key), raise_on_error=True)
    assert replies[1] == value + b"p", "wrong result of the pipeline"

    replies = client.exec(batch(is_atomic=True).append(key, "t").get(key), raise_on_error=True)
    assert replies[1] == value + b"pt", "wrong result of the transaction"

    # The comment gives the script a hash of its own, so that no other library loads it for this one.
    script = glide.Script("return redis.call('GET', KEYS[1]) -- glide")
    assert client.invoke_script(script, keys=[key]) == value + b"pt", "wrong result of the script"


# GLIDE logs to stdout, where the test expects one line for each round.
glide.Logger.set_logger_config(glide.LogLevel.OFF)
client = None
for _ in sys.stdin:
    try:
        # Creating a client fails if one node is silent for two seconds. The next round then tries again.
        client = client or connect()
        # In a cluster of three shards, these tags reach all of them.
        for tag in ["{a}", "{b}", "{c}"]:
            exercise(client, os.environ["PREFIX"] + tag + "glide")
        print("ok", flush=True)
    except Exception as error:
        print(f"error: {type(error).__name__}: {error}".replace("\n", " "), flush=True)
if client:
    client.close()
