"""The signatures of sources and sinks, and the mistakes that one can make with them."""

from __future__ import annotations

import functools
import inspect
import sqlite3
import types
import typing
import uuid

import pytest
from support import Row, wait_for

if typing.TYPE_CHECKING:
    from sqlalchemy import Session


def test_parameters_by_position_or_name_with_context_anywhere(bare):
    @bare.member.source
    def load(db: Session, /, name: str, org: str = "acme", *, trace: object = None) -> str:
        return f"{db.name} {org} {name}"

    first, second = types.SimpleNamespace(name="first"), types.SimpleNamespace(name="second")
    assert load(first, "ada") == load(second, org="acme", name="ada") == "first acme ada"
    assert bare.member.using(db=second).get("acme", "ada") == "first acme ada"
    assert bare.member.using(db=second).get_many([("x", "ada")]) == {("x", "ada"): "second x ada"}
    with pytest.raises(TypeError, match="has the context parameter `session`"):
        bare.member.using(session=first)
    with pytest.raises(TypeError, match="`trace` of .* is not in the key"):
        load(first, "ada", trace="de")
    with pytest.raises(TypeError, match=r"needs `db`: write `member.using\(db=...\)`"):
        bare.member.get("acme", "ada")


def test_a_connection_reaches_the_sink_and_the_source(module):
    connection = sqlite3.connect(":memory:")  # It refuses other threads.
    connection.execute("CREATE TABLE rows (id, value)")

    @module.settings.source
    def load(id: int, db: sqlite3.Connection) -> Row:
        return Row(*db.execute("SELECT value FROM rows WHERE id = ?", [id]).fetchone())

    @module.settings.sink
    def save(row: Row, id: int, db: sqlite3.Connection) -> int:
        return db.execute("INSERT INTO rows VALUES (?, ?)", [id, row.value]).rowcount

    assert save(Row(5), 1, connection) == 1
    module.settings.using(db=connection).put_sync(Row(6), 2)
    assert [module.settings.peek_sync(Row, id) for id in (1, 2)] == [Row(5), Row(6)]


def test_methods_and_decorated_functions(module):
    class Users:
        @module.profile.source
        async def load(self, id: int) -> int:
            return id

    def retry(function):
        return functools.wraps(function)(lambda *args, **kwargs: function(*args, **kwargs))

    @module.banner.source
    @retry
    async def banner(id: int) -> Row:
        return Row(id)

    assert wait_for(Users().load(3)) == 3 and wait_for(banner(4)) == Row(4)
    assert inspect.iscoroutinefunction(banner) and list(inspect.signature(banner).parameters) == ["id"]


def test_asyncio_can_use_a_synchronous_source_but_not_the_reverse(module, db):
    module.profile.source(db.load)

    @module.banner.source
    async def load(id: int) -> int: ...

    assert wait_for(module.profile.get(1)) == Row(0)
    with pytest.raises(TypeError, match="is async"):
        module.banner.get_sync(1)


def test_a_sink_that_nobody_awaits_keeps_its_write(module, db, caplog):
    async def save(row, revision, id): ...

    module.cart.source(db.load)
    module.cart.sink(lambda row, revision, id: save(row, revision, id))
    module.cart.put_sync(Row(1), 1)
    assert module.cart.flush_sync() == 0 and "make it `async def`" in caplog.text
    assert module.cart.get_sync(1) == Row(1)


def test_a_second_function_is_an_error(module, db):
    for register, function in (module.cart.source, db.load), (module.cart.sink, db.save_later):
        register(function)
        with pytest.raises(TypeError, match="`cart` already has a s"):
            register(function)


def without_key(user: Session) -> int: ...
def with_more_data(id: int, language: str | None = None) -> int: ...
def with_any_more(id: int, **filters) -> int: ...
def without_revision(row, id): ...
def with_context(row, revision, id, db): ...
def key_first(id, row): ...
def other_type(ids: list[int]) -> dict[int, str]: ...


@pytest.mark.parametrize(
    ("keyspace", "role", "function", "message"),
    [
        ("banner", "source", without_key, "`without_key` needs a parameter `id`"),
        ("banner", "source", with_more_data, "`language` of `with_more_data` is not in the key of `banner`"),
        ("banner", "source", with_any_more, "`filters` of `with_any_more` is not in the key"),
        ("cart", "sink", without_revision, "needs a parameter `revision`"),
        ("cart", "sink", with_context, "cannot take `db`"),
        ("settings", "sink", key_first, "must be the value"),
        ("profile", "batch_source", other_type, "must return values of the same type"),
    ],
)
def test_a_wrong_signature_is_an_error_at_import(module, db, keyspace, role, function, message):
    module.profile.source(db.load)
    with pytest.raises(TypeError, match=message):
        getattr(getattr(module, keyspace), role)(function)


def test_wrong_calls(module):
    @module.profile.batch_source
    def load_many(ids: list[int]) -> dict[int, int]:
        return {str(id): id for id in ids}

    module.banner.source(lambda id: id)
    module.member.source(lambda org, name: 1)
    for call, error, message in [
        (lambda: load_many([1]), module.InvalidValue, "returned the key '1', but was asked for keys such as 1"),
        (lambda: module.banner.get_sync(1), TypeError, "needs a return annotation"),
        (lambda: module.cart.get_sync(1), TypeError, "`cart` has no source"),
        (lambda: module.member.get_many_sync([1]), TypeError, r"is a tuple: \(org, name\)"),
        (module.cart.flush_sync, TypeError, "`cart` has no sink"),
        (lambda: module.user.invalidate_sync(user_id=1), TypeError, r"`user` takes \(id\)"),
        (lambda: module.user.invalidate_sync("1"), TypeError, "is a str, but the spec declares an int"),
        (lambda: module.org.invalidate_sync(uuid.uuid4()), TypeError, "declare it as"),
        (lambda: module.order.invalidate_sync(str(uuid.uuid4())), TypeError, "the spec declares a UUID"),
    ]:
        with pytest.raises(error, match=message):
            call()
