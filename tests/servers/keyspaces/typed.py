"""For mypy --strict, which also fails if a line with `type: ignore` is not an error."""

from typing import assert_type

import app
import viewer


@app.profile.source
async def load(id: int) -> list[str]:
    return []


@app.settings.source
def load_blocking(id: int) -> float:
    return 0


@app.cart.sink
async def save(value: float, revision: int, id: int) -> None: ...


async def use() -> None:
    assert_type(await load(id=1), list[str])
    assert_type(app.blocking(load_blocking(id=1)), float)
    assert_type(await viewer.profile.peek(int, id=1), int | None)
    async with app.user.changing(id=1):
        await save("text", id=1)  # type: ignore[arg-type]
    await app.profile(id="1")  # type: ignore[arg-type]
    await app.user.invalidate()  # type: ignore[call-arg]
    await viewer.user.invalidate(id=1)  # type: ignore[attr-defined]
