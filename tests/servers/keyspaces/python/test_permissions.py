"""The derived permissions are what the client needs, and no more."""

import contextlib
import dataclasses
import itertools
import uuid

import pytest
from redis.exceptions import NoPermissionError
from support import Row, until

# These are for other clients with the same login.
ORDINARY = ("+client|", "+ping", "+select")
ONLY_WITH_REPLICAS = ("+wait", "+asking", "+command", "+cluster|slots")


@dataclasses.dataclass
class Product:
    category: int


def test_every_permission_is_needed(module, cache, db, servers):
    ids = itertools.count(1)
    for keyspace in module.profile, module.settings, module.cart, module.banner:
        keyspace.source(db.load)
    module.settings.sink(db.save)
    module.cart.sink(db.save_later)

    @module.member.source
    def member(org: str, name: str) -> int:
        return 1

    @module.order.source
    def order(id: uuid.UUID) -> int:
        return 1

    @module.product.source
    def product(id: int) -> Product:
        return Product(id)

    def is_refused(id):
        servers.everywhere("ACL LOG", "RESET")
        with contextlib.suppress(module.CacheDown):
            member("o", str(id)), order(uuid.uuid4()), product(id)
            for keyspace in module.profile, module.cart, module.banner:
                keyspace.get_sync(id)
            module.settings.put_sync(Row(1), id)
            with module.settings.updating(id) as fields:
                fields["value"] = 1
            module.cart.put_sync(Row(1), id)
            module.cart.flush_sync()
            module.settings.peek_sync(Row, 0)
        return any(servers.everywhere("ACL LOG"))

    if cache.cluster:  # A slot on its way needs ASKING.
        slot, port = servers.client.keyslot("0"), servers.client.get_node_from_key("0").port
        source, target, _ = sorted(servers.nodes[::2], key=lambda node: node.get_connection_kwargs()["port"] != port)
        for node, way, other in (target, "IMPORTING", source), (source, "MIGRATING", target):
            node.execute_command("CLUSTER", "SETSLOT", slot, way, other.execute_command("CLUSTER", "MYID"))
    [rules] = [line.split()[2:] for line in servers.nodes[0].acl_list() if line.startswith("user app ")]
    permissions = [rule for rule in rules if rule[0] in "+~%" and not rule.startswith(ORDINARY)]
    permissions = [one for one in permissions if len(servers.nodes) == 1 or one in ONLY_WITH_REPLICAS]
    unneeded = []
    for permission in [*permissions, None]:
        servers.everywhere("ACL SETUSER", "app", "reset", *(rule for rule in rules if rule != permission))
        cache.close_sync()
        cache.breaker.failures = 0
        unneeded += [] if is_refused(next(ids)) else [permission]
        servers.everywhere("ACL SETUSER", "app", "reset", *rules)
        until(lambda: not cache.housekeeper.owed)
    if cache.cluster:
        for node in source, target:
            node.execute_command("CLUSTER", "SETSLOT", slot, "STABLE")
    assert unneeded == [None]


def test_nothing_else_is_allowed(new_client):
    own, player, reader = (new_client(name).deployments["main"].connect_sync() for name in ("app", "game", "viewer"))
    scores = new_client("game").scores.key()
    assert player.zadd(scores, {"ada": 1}) and reader.zscore(scores, "ada") == 1
    for client, *command in [
        (own, "FLUSHALL"),
        (own, "KEYS", "*"),
        (own, "CONFIG GET", "*"),
        (own, "PUBLISH", "a", 1),
        (own, "DEL", scores),
        (own, "MGET", "other"),
        (player, "DEL", "user:1#tag:user"),
        (player, "ZADD", "user:1#tag:user#writers", 1, "a"),
        (player, "GET", scores),
        (reader, "DEL", "user:1#tag:user"),
        (reader, "ZADD", scores, 2, "ada"),
        (reader, "MGET", "cart:1"),
    ]:
        with pytest.raises(NoPermissionError):
            client.execute_command(*command)
