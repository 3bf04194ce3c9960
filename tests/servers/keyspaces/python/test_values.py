"""A hit and a miss return the same value, or the client says why it cannot store it."""

import dataclasses
import datetime
import decimal
import enum
import types
import typing
import uuid

import msgspec
import pydantic
import pytest

ID = uuid.UUID(int=7)
NOW = datetime.datetime(2026, 1, 2, 3, 4, 5, tzinfo=datetime.timezone(datetime.timedelta(hours=9)))


class Color(enum.Enum):
    RED = "red"


class Line(pydantic.BaseModel):
    model_config = pydantic.ConfigDict(strict=True)
    price: decimal.Decimal
    at: datetime.datetime


class Order(pydantic.BaseModel):
    id: uuid.UUID
    is_paid: bool = pydantic.Field(validation_alias="paid", serialization_alias="isPaid")
    lines: list[Line] = []
    color: Color = Color.RED

    @pydantic.computed_field
    def count(self) -> int:
        return len(self.lines)


@dataclasses.dataclass
class User:
    name: str
    is_admin: bool


@dataclasses.dataclass
class Page:
    orders: list[Order]


class Point(msgspec.Struct, rename="camel"):
    at_time: datetime.datetime
    data: bytes


class Login(pydantic.BaseModel):
    token: pydantic.SecretStr


class Hidden(pydantic.BaseModel):
    role: str = pydantic.Field("guest", exclude=True)


@dataclasses.dataclass
class Price:
    cents: int

    def __post_init__(self):
        self.cents *= 100


class Table(pydantic.BaseModel):
    __table__ = "as in SQLModel"


class Guest(pydantic.BaseModel):
    role: str


class Admin(pydantic.BaseModel):
    role: str


class Markup(str):
    pass


class Names(typing.TypedDict):
    ids: set[int]


ORDER = Order(id=ID, paid=True, lines=[Line(price=decimal.Decimal("1.10"), at=NOW)])
SAME = object()


@pytest.fixture(params=["profile", "order"], ids=["json_string", "msgpack_hash"])
def cached(request, module):
    def register(kind, value):
        def load(id):
            return value

        load.__annotations__["return"] = kind
        keyspace = getattr(module, request.param)
        function = keyspace.source(load)
        return lambda: function(1 if request.param == "profile" else ID), keyspace.stats

    return register


@pytest.mark.parametrize(
    ("kind", "value", "expected"),
    [
        (Order, ORDER, SAME),
        (Order | None, None, SAME),
        (list[Order], [ORDER], SAME),
        (Page, Page([ORDER]), SAME),
        (Order, {"id": str(ID), "paid": 1}, Order(id=ID, paid=True)),
        (Order, types.SimpleNamespace(id=ID, is_paid=0), Order(id=ID, paid=False)),
        (User, User("Ada\n", 1), User("Ada\n", True)),
        (User, {"name": "Ada", "is_admin": 0, "password": "x"}, User("Ada", False)),
        (Point, Point(NOW, b"\0\xff\n"), SAME),
        (Names, {"ids": {1, 2}}, SAME),
        (dict[int, tuple[str, ...]], {1: ("a",)}, SAME),
        (dict[str, int], {"#": 1, "é": 2}, SAME),
        (dict[str, int], {}, SAME),
        (str | None, "null", SAME),
        (str, Markup("<p>"), SAME),
        (int, 0, SAME),
    ],
)
def test_a_hit_equals_the_miss(cached, caplog, kind, value, expected):
    get, stats = cached(kind, value)
    expected = value if expected is SAME else expected
    miss, hit = get(), get()
    assert miss == hit == expected and repr(miss) == repr(hit) and stats.hits == 1 and not caplog.text
    assert "is_admin=1" not in repr(miss) and "2026, 1, 1," not in repr(miss)


def test_a_time_in_the_hour_that_repeats(cached):
    class Repeating(datetime.tzinfo):
        def utcoffset(self, time):
            return datetime.timedelta(hours=2 - time.fold)

    get, _ = cached(datetime.datetime, NOW.replace(tzinfo=Repeating()))
    assert get().isoformat() == "2026-01-02T03:04:05+02:00"


def test_a_dict_has_the_same_types_on_a_miss_and_a_warning(cached, caplog):
    get, stats = cached(dict, {"id": ID, "pair": (1, 2)})
    assert get() == get() == {"id": str(ID), "pair": [1, 2]} and stats.hits == 1
    assert caplog.text.count("the UUID at `$.id` comes back as a str") == 1


@pytest.mark.parametrize(
    ("kind", "value", "message"),
    [
        (
            User,
            User(None, True),
            r"load` returned for \S+ is not a valid User: Expected `str`, got `\w+` - at `\$.name`",
        ),
        (User, None, "is not a valid User"),
        (dict, {"a": object()}, "cannot store the type object"),
        (Order, {"id": "x"}, "is not a valid Order"),
        (Login, Login(token="secret"), r"the SecretStr at `\$.token` comes back changed"),
        (Hidden, Hidden(role="admin"), r"the str at `\$.role` comes back changed"),
        (Guest | Admin, Admin(role="x"), r"the Admin at `\$` comes back as a Guest"),
        (list[Price], [Price(1)], r"the int at `\$.0.cents` comes back changed"),
    ],
)
def test_a_value_that_cannot_be_stored_is_an_error(cached, module, kind, value, message):
    with pytest.raises(module.InvalidValue, match=message):
        cached(kind, value)[0]()


@pytest.mark.parametrize(("kind", "value"), [(float | None, float("inf")), (str, b"abc"), (bytes, "abcd")])
def test_what_json_would_change_is_an_error(module, kind, value):
    def load(id) -> kind:
        return value

    with pytest.raises(module.InvalidValue, match="comes back as a"):
        module.profile.source(load)(1)


@pytest.mark.parametrize("kind", [types.SimpleNamespace, Table])
def test_an_unknown_class_or_a_table_is_an_error(cached, kind):
    with pytest.raises(TypeError, match=f"cannot cache .*{kind.__name__}"):
        cached(list[kind], [])[0]()


def test_undeclared_fields_are_not_stored(module, servers):
    @module.order.source
    def load(id: uuid.UUID) -> User:
        return {"name": "Ada", "is_admin": 1, "password": "x"}

    load(ID)
    fields = servers.client.hgetall(f"order:{ID}")
    assert fields.pop(b"#") and fields == {b"name": b"\xa3Ada", b"is_admin": b"\xc3"}


def test_a_write_that_would_change_is_not_queued(module):
    @module.cart.source
    def load(id: int) -> dict: ...

    for value in {"at": NOW}, [1]:
        with pytest.raises(module.InvalidValue):
            module.cart.put_sync(value, 1)
