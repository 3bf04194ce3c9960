"""For mypy --strict, which also fails if a line with `type: ignore` is not an error."""

import sqlite3
import uuid
from typing import Any, assert_type

import app
import viewer


@app.profile.source
async def load(id: int, db: sqlite3.Connection) -> list[str]:
    return []


@app.order.batch_source
def load_orders(ids: list[uuid.UUID]) -> dict[uuid.UUID, float]:
    return {}


@app.settings.sink
async def save(value: float, id: int) -> None: ...


async def use(db: sqlite3.Connection) -> None:
    assert_type(await load(1, db), list[str])
    assert_type(load_orders([]), dict[uuid.UUID, float])
    assert_type(await viewer.profile.peek(int, id=1), int | None)
    with app.settings.updating(1) as fields:
        assert_type(fields, dict[str, Any])
    async with app.user.changing(id=1):
        await save("text", id=1)  # type: ignore[arg-type]
    await app.profile.using(db=db).get("1")  # type: ignore[arg-type]
    app.order.invalidate_sync("1")  # type: ignore[arg-type]
    await app.user.invalidate()  # type: ignore[call-arg]
    await viewer.user.invalidate(id=1)  # type: ignore[attr-defined]
    app.order.updating(uuid.uuid4())  # type: ignore[attr-defined]
