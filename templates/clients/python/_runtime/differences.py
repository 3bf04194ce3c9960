"""Compares a value with what comes back from its bytes. Messages have no contents, which may be confidential."""

import dataclasses
import math
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

import msgspec


@dataclasses.dataclass
class Difference:
    path: str
    before: type
    after: type
    is_loss: bool  # otherwise only the type has changed

    def __str__(self) -> str:
        if self.before is self.after:
            return f"the {self.before.__name__} at `{self.path}` comes back changed"
        return f"the {self.before.__name__} at `{self.path}` comes back as a {self.after.__name__}"


def differences(before: Any, after: Any, path: str) -> Iterator[Difference]:
    """Leaves out the conversions that an annotation asks for, such as a dict to a dataclass or text to a UUID."""
    if before == after or _is_same_time(before, after):
        return
    if _is_model(before) and _is_model(after) and not isinstance(before, type(after)):  # A union has picked another.
        yield Difference(path, type(before), type(after), is_loss=True)
    old, new = _parts(before), _parts(after)
    if old is not None and new is not None:
        if isinstance(after, dict) and not (isinstance(before, Mapping) and old.keys() == new.keys()):
            yield Difference(path, type(before), dict, is_loss=False)
        for name in (name for name in old if name in new):
            yield from differences(old[name], new[name], f"{path}.{name}")
    elif type(before) is type(after):
        if not (isinstance(before, float) and math.isnan(before) and math.isnan(after)):
            yield Difference(path, type(before), type(after), is_loss=True)
    elif before is None or after is None or {type(before), type(after)} == {str, bytes}:
        # JSON has null for infinity, and Base64 for bytes.
        yield Difference(path, type(before), type(after), is_loss=True)
    elif isinstance(after, str):
        yield Difference(path, type(before), str, is_loss=False)


def _is_same_time(before: Any, after: Any) -> bool:
    """For `==`, a time in the hour that repeats when clocks go back equals none in another time zone."""
    return isinstance(before, datetime) and isinstance(after, datetime) and before.isoformat() == after.isoformat()


def _is_model(value: Any) -> bool:
    return hasattr(value, "__pydantic_private__")


def _parts(value: Any) -> Mapping[Any, Any] | None:
    """The items or fields of a value that has some."""
    if isinstance(value, Mapping):
        return value
    if isinstance(value, (list, tuple)):
        return dict(enumerate(value))
    if isinstance(value, msgspec.Struct):
        return msgspec.structs.asdict(value)
    if _is_model(value):
        return {**vars(value), **(value.__pydantic_private__ or {}), **(value.__pydantic_extra__ or {})}
    fields = dataclasses.fields(value) if dataclasses.is_dataclass(value) else getattr(value, "__attrs_attrs__", None)
    return None if fields is None else {field.name: getattr(value, field.name, None) for field in fields}
