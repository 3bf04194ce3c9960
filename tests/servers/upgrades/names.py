"""Lists the names that users write or read, as a binary shows them. Usage: names.py BINARY, in an empty directory.

Each line is a kind, and then the parts of the name, from the outermost to the innermost.
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from fleet import cachewright, connect

SPEC = """\
format = 1
name = "site"
platform = "hosts"
templates = "templates"
artifacts.data = { template = "data.j2", per = "node", path = "data.json" }
hosts = { a.address = "10.0.0.1", b.address = "10.0.0.2", c.address = "10.0.0.3" }
profiles.small.config.maxmemory = "32mb"
keyspaces.profile = { deployment = "cache", key = "user:{id:int}", ttl = "1h", entries = 10, value-size = "1kb" }

[redis.cache]
version = "7.4"
topology = "sentinel"
initial-primary = "a"
replicas = ["b"]
survives = "nothing"
sentinel = { set = "main", quorum = 1 }
replication = { user = "replica", password.env = "REPLICA" }
users.admin = { password.env = "ADMIN", rules = "~* &* +@all" }
users.app = { password.env = "APP", keyspaces = ["profile"] }
users.web = { password.env = "WEB", rules = "~web:* +get" }
config = { maxmemory = "32mb", appendonly = true, hz = 20, repl-diskless-sync-delay = 0 }

[sentinels.main]
version = "7.4"
hosts = ["c"]
auth = { user = "sentinel", password.env = "SENTINEL" }
"""
CLUSTER = """
[valkey.catalog]
version = "9.0"
topology = "cluster"
hosts = ["a", "b", "c"]
port = 7000
shards = 3
replicas = 0
survives = "nothing"
replication.password.env = "CATALOG"
tls = { cert-file = "/tls/cert.pem", key-file = "/tls/key.pem", ca-cert-file = "/tls/ca.pem" }
profiles = ["small"]
"""
MEMCACHED = '[memcached.pages]\nversion = "1.6"\nhosts = ["a"]\nconfig.listen = "127.0.0.1"\n'
DIRECT = """\
format = 1
name = "direct"
platform = "hosts"
hosts = {{ a.address = "{0}", b.address = "{1}" }}

[redis.cache]
version = "7.4"
hosts = ["a", "b"]
users.admin = {{ password.file = "{secret}", rules = "~* &* +@all" }}
"""
BASELINE = """\
format = 1
accept = [
    { nodes = ["cache/a"], subject = "hz", live = "30", reason = "a trial", until = 2200-01-01 },
    { nodes = ["cache/b"], subject = "timeout", live = "1", reason = "not there", until = 2200-01-01 },
]
"""


def keys(schema, node, path):
    """The keys of a spec, and the keywords that they take. The settings of servers and kernels are not ours."""
    if not isinstance(node, dict):
        return
    yield path
    if path[-1] in ("config", "sysctl", "lints", "unset"):
        return
    if "$ref" in node:
        yield from keys(schema, schema["definitions"][node["$ref"].split("/")[-1]], path)
    for other in [*node.get("anyOf", []), *node.get("allOf", []), *node.get("oneOf", []), node.get("items")]:
        yield from keys(schema, other, path)
    for word in node.get("enum", []):
        yield (*path, str(word))
    for key, inner in node.get("properties", {}).items():
        yield from keys(schema, inner, (*path, key))
    yield from keys(schema, node.get("additionalProperties"), (*path, "NAME"))


def flags(binary):
    """The commands, their flags, and the keywords that those take."""
    for command in re.findall(r"(?m)^ +cachewright,([a-z-]+)\)$", cachewright(binary, "completions", "bash")):
        if command == "help":
            continue
        yield ("flag", command)
        for option in re.split(r"(?m)^(?= {2,6}[-\[<])", cachewright(binary, command, "--help"))[1:]:
            names = re.findall(r"(?<![\w-])--?[a-zA-Z][\w-]*", option.split("\n")[0])
            yield from (("flag", command, name) for name in names)
            inline = re.search(r"\[possible\s+values:([^]]*)]", option)
            words = re.findall(r"[\w-]+", inline[1]) if inline else re.findall(r"(?m)^ {10}- ([\w-]+)", option)
            yield from (("flag", command, *names[-1:], word) for word in words)


def rules(binary):
    tables = cachewright(binary, "explain").split("\n\n")
    for row in next(table for table in tables if table.startswith("RULE ")).splitlines()[1:]:
        rule, group = row.split()[:2]
        yield from [("rule", rule), ("group", group)]


def fields(value, path):
    yield path
    if isinstance(value, list):
        for item in value:
            yield from fields(item, path)
    # The keys of these tables are data.
    elif isinstance(value, dict) and (path[1], path[-1]) not in [("template", "settings"), ("manifest", "versions")]:
        for field, inner in value.items():
            yield from fields(inner, (*path, field))


def document(binary, *args):
    found = json.loads(cachewright(binary, *args, "--format=json", codes=(0, 1, 3)))
    return fields(found, ("json", found["format"]))


def metrics(binary, *args):
    text = cachewright(binary, *args, "--format=prometheus", codes=(0, 1))
    for name, labels in re.findall(r"(?m)^(\w+)\{(.*)\} ", text):
        yield ("metric", name)
        yield from (("metric", name, label) for label in re.findall(r'(\w+)="', labels))


def offline_documents(binary):
    """The inputs are made to fill every list and optional field."""
    Path("wrong.toml").write_text(SPEC + CLUSTER + 'data_dir = "/a"\nconfig = { hz = "x", tls-port = 1 }\n')
    yield from document(binary, "check", "wrong.toml", "--fix")
    Path("wrong.toml").write_text(SPEC + CLUSTER + "config = { maxmemroy = 1, port = 1 }\n")
    yield from document(binary, "check", "wrong.toml")
    Path("wrong.toml").unlink()

    Path("site.toml").write_text(SPEC + CLUSTER + MEMCACHED)
    yield from document(binary, "place", "site.toml")
    yield from document(binary, "explain", "site.toml", "cache/a")
    cachewright(binary, "render", "site.toml", "-o", "out")
    yield from fields(json.loads(Path("out/manifest.json").read_text()), ("json", "manifest"))
    for path in Path("out").glob("*/*/data.json"):
        yield from fields(json.loads(path.read_text()), ("json", "template"))

    Path("site.toml").write_text(SPEC + CLUSTER)
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    for args in (["init"], ["add", "site.toml", "templates"], ["commit", "-m", "base"]):
        subprocess.run([*git, *args], check=True, capture_output=True)
    edited = (SPEC + CLUSTER + MEMCACHED).replace("hz = 20", "hz = 400, databases = 4").replace('"APP"', '"NEW"')
    edited = edited.replace('["b"]', '["b", "c"]').replace("shards = 3", "shards = 4").replace('"1h"', '"2h"')
    edited = edited.replace("~web:* +get", "~* +@all -get")
    Path("site.toml").write_text(edited.replace('"32mb", appendonly = true', '"16mb", appendonly = false'))
    yield from document(binary, "diff", "HEAD:site.toml", "site.toml")
    yield from document(binary, "diff")


def live_documents(binary):
    local = ("site.toml", "--local")
    Path("site.toml").write_text(SPEC)
    Path("baseline.toml").write_text(BASELINE)
    cachewright(binary, "up", "site.toml")
    report = json.loads(cachewright(binary, "drift", *local, "--format=json"))
    primary, replica = [connect("cache/", node["address"]) for node in report["nodes"] if node["deployment"] == "cache"]
    primary.set("user:1", "a")
    primary.config_set("hz", 30)
    for server in (primary, replica):
        server.config_set("maxmemory", 0)
        server.execute_command("ACL", "SETUSER", "default", "on", "nopass", "+@all", "~*")

    drift = ("drift", *local, "--baseline=baseline.toml")
    analyze = ("analyze", *local, "--for=1s")
    for args in (drift, analyze):
        yield from document(binary, *args)
        yield from metrics(binary, *args)
    Path("site.toml").write_text(SPEC.replace("hz = 20", "hz = 20, databases = 4"))
    yield from document(binary, "plan", *local)

    Path("site.toml").write_text(SPEC)
    replica.shutdown(nosave=True)
    for args in (drift, analyze):
        yield from document(binary, *args)
    # Without ssh, a plan also lists the differences that it leaves, and the servers that it could not read.
    hosts = [node["address"].split(":")[0] for node in report["nodes"]]
    Path("direct.toml").write_text(DIRECT.format(*hosts, secret=Path("state/site/secrets/ADMIN").absolute()))
    yield from document(binary, "plan", "direct.toml", "--no-ssh")


def names(binary):
    Path("templates").mkdir()
    Path("templates/data.j2").write_text(
        '{{ {"format": format, "spec": spec, "node": node, "deployment": deployment}|json }}'
    )
    schema = json.loads(cachewright(binary, "schema"))
    found = {*keys(schema, schema, ("key",)), *flags(binary), *rules(binary), *offline_documents(binary)}
    try:
        found.update(live_documents(binary))
    finally:
        cachewright(binary, "down", "site.toml")
    return "".join(sorted(" ".join(name) + "\n" for name in found if len(name) > 1))


if __name__ == "__main__":
    os.environ["CACHEWRIGHT_LOCAL_DIR"] = str(Path("state").absolute())
    print(names(sys.argv[1]), end="")
