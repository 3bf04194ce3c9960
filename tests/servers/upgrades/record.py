"""Writes the files of tests/data/released/COMMIT with the binary of that commit: see the README there.

Usage, after scripts/fetch: .tools/python/bin/python3 tests/servers/upgrades/record.py BINARY COMMIT
"""

import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
from pathlib import Path

import redis
from fleet import STATE, addresses, cachewright, change, connect, observe, options, until

HERE = Path(__file__).resolve().parent
CLONE = HERE.parents[2]
# The files of `up` have absolute paths, and its addresses follow from its directory. So the tests use the same one.
ROOT = Path("/tmp/cachewright-upgrade")
STARTERS = ["standalone", "replicated", "sentinel", "cluster", "valkey", "memcached"]
EXAMPLES = ["examples/platforms", "examples/shop", "examples/templates"]
# The year 2200, in milliseconds.
LATER = 7_258_118_400_000
BINARY = str(Path(sys.argv[1]).resolve())
COMMIT = sys.argv[2]
TARGET = CLONE / "tests/data/released" / COMMIT


def pack(name, *paths):
    def anonymous(entry):
        return None if entry.name.endswith(".log") else entry.replace(uid=0, gid=0, uname="", gname="", deep=False)

    with tarfile.open(TARGET / f"{name}.tar.xz", "w:xz") as archive:
        for path in paths:
            archive.add(path, filter=anonymous)


def record_specs():
    """Each spec in `specs` that renders has its output at the same path in `out`."""
    shutil.copytree(HERE / "inputs", "specs")
    examples = subprocess.check_output(["git", "-C", CLONE, "archive", COMMIT, *EXAMPLES])
    subprocess.run(["tar", "-x", "-C", "specs"], input=examples, check=True)
    for starter in STARTERS:
        cachewright(BINARY, "init", starter, "-o", f"specs/{starter}.toml")
    cachewright(BINARY, "import", "redis.conf", "--version=7.4", "-o", "imported.toml", cwd="specs")
    cachewright(BINARY, "place", "cluster.toml", "-o", "pins.toml", cwd="specs")
    Path("specs/pinned.toml").write_text('extends = ["cluster.toml", "pins.toml"]\n')
    for spec in sorted(Path("specs").rglob("*.toml")):
        if spec.name not in ("pins.toml", "base.toml"):
            cachewright(BINARY, "render", spec, "-o", "out" / spec.relative_to("specs"))
    pack("specs", "specs", "out")


def fill(client, prefix):
    client.set(f"{prefix}:text", b"\x00\xff\r\n")
    client.set(f"{prefix}:expiring", 1, pxat=LATER)
    client.rpush(f"{prefix}:list", "a", "b", "a")
    client.sadd(f"{prefix}:set", "a", "b")
    client.hset(f"{prefix}:hash", mapping={"a": 1, "b": 2})
    client.zadd(f"{prefix}:zset", {"a": 1.5, "b": -1})
    client.xadd(f"{prefix}:stream", {"a": 1}, id="1-1")
    client.xgroup_create(f"{prefix}:stream", "workers", id=0)
    client.xreadgroup("workers", "one", {f"{prefix}:stream": ">"})


def fill_and_fail_over(nodes):
    """Keys are written before and after the failovers, so that a return to the first primary would lose some."""
    for prefix, primary in [("before", "cache/a"), ("after", "cache/b")]:
        if prefix == "after":
            cachewright(BINARY, "failover", "site.toml", "cache", "--to=b", "--local", "--yes")
            cachewright(BINARY, "failover", "site.toml", "catalog", "--to=b-7001", "--local", "--yes")
        for database in (0, 3):
            fill(connect(primary, nodes[primary], database), prefix)
        fill(redis.RedisCluster(**options("catalog/b-7000", nodes["catalog/b-7000"]), protocol=2), prefix)
    fill(connect("plain/a", nodes["plain/a"]), "plain")
    script = f'set -a; . {STATE}/clients/python/urls.env; PYTHONPATH={STATE}/clients/python exec "$0" -B "$@"'
    subprocess.run(["sh", "-c", script, sys.executable, HERE / "entries.py", "write"], check=True)


def record_backup(nodes):
    """`up` makes no backups, so this runs the rendered script with the local addresses."""
    job = shutil.copytree("out/site.toml/cache/a", Path("job"))
    shutil.copytree("out/site.toml/scripts", job, dirs_exist_ok=True)
    rules = re.search(r"(?m)^user backup (.*)$", (job / "users.acl").read_text())[1].split()
    servers = {node: address for node, address in nodes.items() if node.startswith("cache/")}
    clients = [connect(node, address) for node, address in servers.items()]
    for client in clients:
        client.execute_command("ACL", "SETUSER", "backup", *(rule for rule in rules if rule[0] not in "#>"), ">user")
    members = "\n".join(address.replace(":", " ") for address in servers.values())
    with (job / "backup.vars").open("a") as variables:
        variables.write(f"members='{members}'\nserver=redis-server\nclient=redis-cli\n")
    Path("backups").mkdir()
    secrets = {"BACKUP": "password-of-BACKUP-on-hosts", "BACKUP_USER": "user"}
    subprocess.run(["sh", job / "backup.sh"], env=os.environ | secrets, check=True)
    for client in clients:
        client.execute_command("ACL", "DELUSER", "backup")
    pack("backup", "backups")


def record_baseline(nodes):
    change(nodes)
    cachewright(BINARY, "drift", "site.toml", "--local", "--write-baseline=baseline.toml", codes=(0, 1))
    text = re.sub(r"(?m)^until = .*", "until = 2200-01-01", Path("baseline.toml").read_text())
    (TARGET / "baseline.toml").write_text(re.sub(r"(?m)^reason = .*", 'reason = "a trial"', text))


def has_exited(pid_file):
    with pid_file.open() as file, contextlib.suppress(BlockingIOError):
        fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        return True
    return False


def shut_down():
    """As when the machine shuts down. The sentinels stop first, so that nothing fails over again."""
    for pattern in ("*sentinel*.pid", "*.pid"):
        running = [path for path in STATE.glob(f"units/*/{pattern}") if not has_exited(path)]
        for path in running:
            os.kill(int(path.read_text().split()[0]), signal.SIGTERM)
        until(lambda running=running: all(map(has_exited, running)))


def are_replicas_equal():
    nodes = [node for node in json.loads(observe(BINARY)).values() if "keys" in node]
    keys = {node["address"]: node["keys"] for node in nodes}
    return all(node["keys"] == keys[node["primary"]] for node in nodes if "primary" in node)


def record_fleet():
    shutil.copy(HERE / "inputs/site.toml", ".")
    cachewright(BINARY, "up", "site.toml")
    try:
        nodes = addresses(BINARY)
        fill_and_fail_over(nodes)
        record_backup(nodes)
        record_baseline(nodes)
        until(are_replicas_equal)
        (TARGET / "fleet.json").write_text(observe(BINARY))
        shut_down()
        pack("fleet", "site.toml", "state")
    finally:
        cachewright(BINARY, "down", "site.toml")


def main():
    TARGET.mkdir(parents=True, exist_ok=True)
    (ROOT / "bin").mkdir(parents=True)
    try:
        os.chdir(ROOT)
        for server in ("redis-7.4/bin/redis", "valkey-9.0/bin/valkey"):
            for program in (CLONE / ".servers" / f"{server}-{name}" for name in ("server", "cli")):
                Path("bin", program.name).symlink_to(program)
        os.environ["CACHEWRIGHT_LOCAL_DIR"] = str(ROOT / "state")
        os.environ["CACHEWRIGHT_SERVERS"] = str(ROOT / "bin")
        os.environ["PATH"] = f"{ROOT}/bin:{CLONE}/.tools/restic/bin:{os.environ['PATH']}"
        record_specs()
        record_fleet()
        # Redict reports itself as Redis 7.2, and has other settings and commands.
        (TARGET / "facts.toml").write_text(cachewright(BINARY, "learn", CLONE / ".servers/redict/bin/redict-server"))
        Path("names").mkdir()
        names = subprocess.check_output([sys.executable, "-B", HERE / "names.py", BINARY], cwd="names")
        (TARGET / "names.txt").write_bytes(names)
    finally:
        shutil.rmtree(ROOT)


main()
