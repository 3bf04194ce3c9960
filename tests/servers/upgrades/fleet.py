"""Reads what the servers of `up` hold and remember, with a stock client.

fleet.py observe BINARY             prints the state of the fleet in this directory
fleet.py change BINARY              makes the drift that the recorded baseline accepts
fleet.py keys ADDRESS SECRET_FILE   prints the keys of one server, read as `admin`
"""

import hashlib
import json
import subprocess
import sys
import time
from pathlib import Path

import redis

STATE = Path("state/site")
# The user and the secret with which each deployment is read.
LOGINS = {
    "cache": ("admin", "ADMIN"),
    "catalog": ("admin", "ADMIN"),
    "plain": ("default", "PLAIN"),
    "sentinels-main": ("sentinel", "SENTINEL"),
}


def cachewright(binary, *args, codes=(0,), **options):
    run = subprocess.run([binary, *args], capture_output=True, text=True, check=False, **options)
    assert run.returncode in codes, f"{args} exited with {run.returncode}:\n{run.stdout}{run.stderr}"
    return run.stdout


def until(condition):
    """The limit only ends a hang."""
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.1)


def addresses(binary):
    report = json.loads(cachewright(binary, "drift", "site.toml", "--local", "--format=json", codes=(0, 1)))
    return {f"{node['deployment']}/{node['node']}": node["address"] for node in report["nodes"]}


def options(node, address):
    deployment = node.split("/")[0]
    host, port = address.split(":")
    user, secret = LOGINS[deployment]
    found = {"host": host, "port": int(port), "username": user, "password": (STATE / "secrets" / secret).read_text()}
    if deployment == "catalog":
        found |= {
            "ssl": True,
            "ssl_check_hostname": False,
            "ssl_ca_certs": str(STATE / "tls/ca.pem"),
            "ssl_certfile": str(STATE / "tls/server.pem"),
            "ssl_keyfile": str(STATE / "tls/server.key"),
        }
    return found


def connect(node, address, database=0):
    client = redis.Redis(**options(node, address), db=database, protocol=2, single_connection_client=True)
    if node.startswith("catalog/"):
        client.execute_command("READONLY")
    return client


def value(client, key):
    match client.type(key):
        case b"string":
            return client.get(key)
        case b"list":
            return client.lrange(key, 0, -1)
        case b"set":
            return sorted(client.smembers(key))
        case b"hash":
            return sorted(client.hgetall(key).items())
        case b"zset":
            return client.zrange(key, 0, -1, withscores=True)
        case b"stream":
            return client.xrange(key), [(group["name"], group["pending"]) for group in client.xinfo_groups(key)]
        case other:
            raise AssertionError(f"{key} has the type {other}")


def keys(connect_to):
    """Each key of each database, with the time at which it expires and its value."""
    found = {}
    for database in connect_to(0).info("keyspace"):
        client = connect_to(int(database.removeprefix("db")))
        for key in client.scan_iter():
            found[f"{database} {key!r}"] = f"{client.pexpiretime(key)} {value(client, key)!r}"
    return found


def describe(node, address):
    client = connect(node, address)
    if node.startswith("sentinels-main/"):
        primary = client.sentinel_master("cache")
        return {
            "id": client.execute_command("SENTINEL", "MYID").decode(),
            "primary": f"{primary['ip']}:{primary['port']}",
            "epoch": primary["config-epoch"],
        }
    replication = client.info("replication")
    found = {"address": address, "keys": keys(lambda database: connect(node, address, database))}
    if replication["role"] == "slave":
        found["primary"] = f"{replication['master_host']}:{replication['master_port']}"
    if node.startswith("catalog/"):
        members = client.execute_command("CLUSTER NODES").values()
        own = next(member for member in members if "myself" in member["flags"])
        found |= {"id": own["node_id"], "slots": own["slots"], "members": sorted(m["node_id"] for m in members)}
    return found


def observe(binary):
    found = {node: describe(node, address) for node, address in addresses(binary).items()}
    credentials = [*STATE.glob("secrets/*"), *STATE.glob("tls/*")]
    found["credentials"] = {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in credentials}
    return json.dumps(found, indent=1, sort_keys=True) + "\n"


def change(nodes):
    for node, setting, new in [("cache/a", "hz", 30), ("cache/c", "hz", 30), ("catalog/b-7000", "maxmemory", "48mb")]:
        connect(node, nodes[node]).config_set(setting, new)
    connect("cache/b", nodes["cache/b"]).execute_command("ACL", "SETUSER", "guest", "on", ">guest", "+ping")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["observe", binary]:
            print(observe(binary), end="")
        case ["change", binary]:
            change(addresses(binary))
        case ["keys", address, secret_file]:
            url = f"redis://admin:{Path(secret_file).read_text()}@{address}"
            print(json.dumps(keys(lambda database: redis.from_url(url, db=database, protocol=2))))
        case _:
            sys.exit(__doc__)
