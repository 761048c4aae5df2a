"""Which shard a key belongs to: the same on every machine, in every process and in every release."""

from __future__ import annotations

import _imp
from collections.abc import Callable
from dataclasses import fields, is_dataclass
from datetime import date, datetime, time, timedelta
from enum import Enum
from numbers import Number
from types import CoroutineType
from typing import Any
from uuid import UUID

from streamweave_lab.errors import user_failure

KEY_GROUPS = 64
"""Keys are divided into this many groups, and groups among shards."""

_KNOWN_KEYS = 20_000
"""Keys whose shard a sender remembers."""

_WORD = (1 << 64) - 1


def group_of(text: str) -> int:
    """Return the group of a key's text."""
    return _digest(0, text.encode("utf-8", "surrogatepass") + b"\xff")[0] % KEY_GROUPS


def shard_finder(key: Callable[[Any], Any], shards: int) -> Callable[[list[Any]], list[int]]:
    """Return a function that gives the shard of each item.

    An item on which `key` fails belongs to shard 0. The node there fails on it too, and rejects it as on one loop.
    """
    known: dict[Any, int] = {}

    def shards_of(items: list[Any]) -> list[int]:
        if len(known) >= _KNOWN_KEYS:
            known.clear()
        found = []
        for item in items:
            try:
                shard = known.get(k := key(item))
                if shard is None:
                    known[k] = shard = group_of(k if type(k) is str else text_of(k)) % shards
            except user_failure():
                shard = 0
            found.append(shard)
        return found

    return shards_of


def text_of(key: Any) -> str:
    """Return a text that is the same for equal keys, also in another process.

    Keys of other types than those below all have the same text, because only their class knows which are equal.
    """
    if isinstance(key, str):
        return str.__str__(key)
    if type(key) is int or isinstance(key, Number):
        # Python hashes equal numbers of different types alike, and without a random seed.
        return str(hash(key)) if key == key else "nan"
    if isinstance(key, tuple):
        return f"({','.join(map(_quoted, key))})"
    if isinstance(key, frozenset):
        return f"{{{','.join(sorted(map(_quoted, key)))}}}"
    return _text_of_object(key)


def _text_of_object(key: Any) -> str:
    if isinstance(key, datetime) and key.utcoffset() is not None:
        return str(key.timestamp())
    if isinstance(key, date) or (isinstance(key, time) and key.utcoffset() is None):
        return key.isoformat()
    if isinstance(key, timedelta):
        return str(key.total_seconds())
    if isinstance(key, bytes):
        return key.hex()
    if key is None or isinstance(key, UUID):
        return str(key)
    if isinstance(key, Enum):
        return str(key._name_)
    if is_dataclass(key) and _compares_fields(type(key)):
        return text_of(tuple(getattr(key, field.name) for field in fields(key) if field.compare))
    if type(key) is CoroutineType:  # the node reports the mistake, so Python need not warn of it
        key.close()
    return "?"


def _compares_fields(cls: type) -> bool:
    """Return whether a dataclass has the `__eq__` that Python generates."""
    code = getattr(vars(cls).get("__eq__"), "__code__", None)
    return code is not None and code.co_qualname.startswith("__create_fn__")


def _quoted(part: Any) -> str:
    return repr(text_of(part)) if isinstance(part, str) else text_of(part)


def siphash(data: bytes) -> int:
    """Return SipHash-1-3 of `data` with two zero keys."""
    v0, v1, v2, v3 = 0x736F6D6570736575, 0x646F72616E646F6D, 0x6C7967656E657261, 0x7465646279746573
    padded = data + bytes(7 - len(data) % 8) + bytes([len(data) & 0xFF])
    for start in range(0, len(padded), 8):
        word = int.from_bytes(padded[start : start + 8], "little")
        v0, v1, v2, v3 = _mixed(v0, v1, v2, v3 ^ word)
        v0 ^= word
    v2 ^= 0xFF
    for _ in range(3):
        v0, v1, v2, v3 = _mixed(v0, v1, v2, v3)
    return v0 ^ v1 ^ v2 ^ v3


def _mixed(v0: int, v1: int, v2: int, v3: int) -> tuple[int, int, int, int]:
    v0 = (v0 + v1) & _WORD
    v1 = _turned(v1, 13) ^ v0
    v0 = _turned(v0, 32)
    v2 = (v2 + v3) & _WORD
    v3 = _turned(v3, 16) ^ v2
    v0 = (v0 + v3) & _WORD
    v3 = _turned(v3, 21) ^ v0
    v2 = (v2 + v1) & _WORD
    v1 = _turned(v1, 17) ^ v2
    v2 = _turned(v2, 32)
    return v0, v1, v2, v3


def _turned(value: int, bits: int) -> int:
    return (value << bits | value >> (64 - bits)) & _WORD


def _slow_digest(_key: int, data: bytes) -> bytes:
    return siphash(data).to_bytes(8, "little")


def _fastest_digest() -> Callable[[int, bytes], bytes]:
    """Return CPython's own SipHash, which is far faster. It is not a public function, so its result is checked."""
    sample = b"more than one word"
    own = getattr(_imp, "source_hash", _slow_digest)
    try:
        return own if own(0, sample) == _slow_digest(0, sample) else _slow_digest
    except TypeError:
        return _slow_digest


_digest = _fastest_digest()
