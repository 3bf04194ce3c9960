"""Converts values to bytes and back, by their annotation. Pydantic handles the types that msgspec does not know."""

import dataclasses
import functools
from collections.abc import Callable
from typing import Any

import msgspec

from .differences import Difference, differences

SERIALIZERS: dict[str, Any] = {"json": msgspec.json, "msgpack": msgspec.msgpack}
DECODE_ERRORS = ValueError, msgspec.DecodeError  # In msgspec 0.19, the second is not a ValueError.


class InvalidValue(ValueError):
    """A value does not match its annotation, or cannot be stored without loss."""


@dataclasses.dataclass
class Encoded:
    body: bytes
    value: Any  # what every reader will get from it
    retyped: Difference | None  # a part whose annotation is too vague to restore its type


class Codec:
    """Both libraries convert what is unambiguous, such as 1 for a `bool`. `decode` raises `DECODE_ERRORS` otherwise."""

    def __init__(self, kind: Any, encoding: str) -> None:
        self.kind, self.serializer = kind, SERIALIZERS[encoding]
        self.name = kind.__name__ if isinstance(kind, type) else str(kind)
        self.decode: Callable[[bytes], Any]
        self._encode: Callable[[Any], bytes]
        self._validate: Callable[[Any], Any] | None = None
        try:
            msgspec.json.schema(kind)  # Unlike a decoder, this rejects unknown classes at any depth.
        except TypeError as error:
            self._use_pydantic(error)
        else:
            self.decode = self.serializer.Decoder(kind, strict=False).decode
            self._encode = functools.partial(self._serialize, fallback=_plain_str)

    def _serialize(self, value: Any, fallback: Callable[[Any], Any]) -> bytes:
        if self.serializer is msgspec.json:
            return msgspec.json.encode(value, enc_hook=fallback)
        # This writes times as text. MessagePack's own type would lose their offset.
        return msgspec.msgpack.encode(msgspec.to_builtins(value, builtin_types=[bytes], enc_hook=fallback))

    def _use_pydantic(self, reason: TypeError) -> None:
        try:
            import pydantic
            import pydantic_core

            adapter = pydantic.TypeAdapter(self.kind)
        except (ImportError, TypeError, RuntimeError):
            hint = "use Pydantic models, dataclasses, msgspec structs or built-in types"
            raise TypeError(f"cannot cache a {self.name}: {hint}") from reason
        if _has_table(adapter.core_schema):  # SQLModel neither validates these nor keeps their relationships.
            hint = "annotate the source with a model that is not a table; rows are converted to it"
            raise TypeError(f"cannot cache a {self.name}, which is or contains a database table: {hint}")
        # By field name, because a model can have different aliases for reading and writing.
        reading: dict[str, Any] = {"by_alias": False, "by_name": True, "strict": False}
        writing: dict[str, Any] = {"by_alias": False, "round_trip": True, "warnings": False}
        self._validate = functools.partial(adapter.validate_python, strict=False, from_attributes=True, by_name=True)
        if self.serializer is msgspec.json:
            self.decode = functools.partial(adapter.validate_json, **reading)
            self._encode = functools.partial(adapter.dump_json, **writing)
        else:
            fallback = pydantic_core.to_jsonable_python
            self.decode = lambda body: adapter.validate_python(msgspec.msgpack.decode(body), **reading)
            self._encode = lambda value: self._serialize(adapter.dump_python(value, **writing), fallback)

    def encode(self, value: Any, subject: str) -> Encoded:
        """Raises `InvalidValue`, whose message begins with `subject`."""
        try:
            # Validating also drops what the type does not declare, such as the other columns of a row.
            if self._validate:
                body = self._encode(value := self._validate(value))
            else:
                body = self._encode(self.decode(self._encode(value)))
            decoded = self.decode(body)
        except (*DECODE_ERRORS, TypeError, OverflowError) as error:
            raise InvalidValue(f"{subject} is not a valid {self.name}: {error}") from error
        found = list(differences(value, decoded, "$"))
        for loss in (one for one in found if one.is_loss):
            raise InvalidValue(f"{subject} cannot be stored as a {self.name}: {loss}")
        return Encoded(body, decoded, found[0] if found else None)


def _plain_str(value: Any) -> str:
    if isinstance(value, str):  # such as a rendered template of Django
        return str.__str__(value)
    raise TypeError(
        f"cannot store the type {type(value).__name__}; convert it in the source, for example with `list()`"
    )


def _has_table(schema: Any) -> bool:
    if isinstance(schema, dict):
        return hasattr(schema.get("cls"), "__table__") or any(map(_has_table, schema.values()))
    return isinstance(schema, (list, tuple)) and any(map(_has_table, schema))


@functools.cache
def codec_for(kind: Any, encoding: str) -> Codec:
    return Codec(kind, encoding)
