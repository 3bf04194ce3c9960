"""Stores an entry as a hash: each field of the value in a field of its own, and the rest in `#`.

`#` has a checksum of the value. So fields from different writes never make a valid entry, whatever their order.
"""

import zlib
from typing import Any

import msgspec

from .codec import DECODE_ERRORS

HEADER = b"#"


def split(entry: bytes, serializer: Any) -> dict[bytes, bytes]:
    """The fields for an entry in its form as a string."""
    head, _, body = entry.partition(b"\n")
    try:
        fields = serializer.decode(body, type=dict[str, msgspec.Raw])
    except DECODE_ERRORS:  # For example None.
        fields = {}
    if not fields or "#" in fields:
        return {HEADER: head + b"\n-" + body}
    index = serializer.encode([zlib.crc32(serializer.encode(fields)), list(fields)])
    return {HEADER: head + b"\n+" + index} | {name.encode(): bytes(raw) for name, raw in fields.items()}


def join(fields: dict[bytes, bytes], serializer: Any) -> bytes | None:
    """The entry in its form as a string, or None if the fields are not one."""
    head, _, rest = fields.get(HEADER, b"").partition(b"\n")
    if rest.startswith(b"-"):
        return head + b"\n" + rest[1:]
    try:
        checksum, names = serializer.decode(rest[1:], type=tuple[int, list[str]])
        body: bytes = serializer.encode({name: msgspec.Raw(fields[name.encode()]) for name in names})
    except (*DECODE_ERRORS, KeyError):
        return None
    return head + b"\n" + body if zlib.crc32(body) == checksum else None
