"""Turn items into what sinks write: the values of a table's row, or JSON.

Ordinary items are converted strictly: one that JSON cannot hold raises an error. A `Failure`, which is an item that a
node has refused together with the error, is converted leniently, because it must be written whatever its item is.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import is_dataclass
from datetime import datetime, timedelta
from typing import Any

from msgspec import Struct
from pydantic import BaseModel
from pydantic_core import to_jsonable_python

from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.fields.fields import ENVELOPE_NAMES, nearest_names
from streamweave_lab.graph.items.item_fields import MAPPINGS, fields_of
from streamweave_lab.graph.items.plain_values import PLAIN_TYPES, nanoseconds_of, to_plain
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import show

_MAX_DEPTH = 50
_MAX_REPR_LENGTH = 100_000


def with_types(columns: Sequence[str] | Mapping[str, str]) -> dict[str, str]:
    """Return the columns of a table and their SQL types, "" for those without one."""
    return dict(columns) if isinstance(columns, Mapping) else dict.fromkeys(columns, "")


def values_of(
    fields: Mapping[str, Any], names: tuple[str, ...], key: tuple[str, ...], *, all_fields: bool
) -> tuple[Any, ...]:
    """Return the fields `names`, which are the columns of a table. With `all_fields`, the item may have no others.

    Raises: ValueError if one is missing, or a column of the key is None.
    """
    if all_fields and len(fields) != len(names):
        raise ValueError(f"the item has the fields {', '.join(map(str, fields))}, not {', '.join(names)}")
    try:
        values = tuple(to_plain(fields[name]) for name in names)
        has_null_key = any(to_plain(fields[name]) is None for name in key)
    except KeyError as missing:
        name = missing.args[0]
        hint = nearest_names(str(name), [*map(str, fields)])
        if tuple(fields) == ENVELOPE_NAMES:
            hint = f'it is a Message, so take the columns from its value first, as with sw.Select("row", {name!r}, …)'
        raise ValueError(f"the item has no field {name!r}; {hint}") from None
    if has_null_key:
        raise ValueError(f"no key column may be None: {', '.join(key)}")
    return values


def to_jsonable(value: Any, *, base64: bool = False) -> Any:
    """Return `value` as JSON can hold it: named fields as an object, an error as its repr, a time as ISO 8601 text.

    Bytes are decoded as UTF-8, or with `base64` encoded as that. A pydantic model decides for its own fields.

    Raises: ValueError if JSON cannot hold it.
    """
    if type(value) in PLAIN_TYPES:
        return value
    if isinstance(value, Failure):
        return _to_jsonable_leniently(value, (), set())
    if _has_fields(value):
        named = fields_of(value)
        if PLAIN_TYPES.issuperset(map(type, named.values())) and PLAIN_TYPES.issuperset(map(type, named)):
            return named  # the common case: no value and no name needs converting
        return {to_plain(name): to_jsonable(field, base64=base64) for name, field in named.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [to_jsonable(each, base64=base64) for each in value]
    if isinstance(value, BaseModel):
        return value.model_dump(mode="json")
    if isinstance(value, BaseException):
        return hide_undeclared(show(value, _MAX_REPR_LENGTH))
    if base64 and isinstance(value, bytes | bytearray):
        return b64encode(value).decode()
    return _scalar_to_jsonable(value)


def _scalar_to_jsonable(value: Any) -> Any:
    plain = to_plain(value)  # such as a Python number for one of NumPy
    if type(plain) is not type(value):
        return to_jsonable(plain)
    if isinstance(value, datetime | timedelta) and nanoseconds_of(value):  # pydantic would drop the nanoseconds
        return plain.isoformat()
    return to_jsonable_python(value)


def _has_fields(value: Any) -> bool:
    if isinstance(value, BaseException):  # it is written as text, also if it is a dataclass
        return False
    return isinstance(value, MAPPINGS) or hasattr(value, "_fields") or is_dataclass(value) or isinstance(value, Struct)


def _to_jsonable_leniently(value: Any, ancestor_ids: tuple[int, ...], ids_in_cycles: set[int]) -> Any:
    """Return any value as strict JSON can hold it. A part that it cannot hold becomes its repr.

    `ancestor_ids` are the ids of the containers around `value`, the outermost first. `ids_in_cycles` collects objects
    that refer to each other. Each of those is written only once, because there are too many paths through them.
    """
    if id(value) in ancestor_ids:
        ids_in_cycles.update(ancestor_ids[ancestor_ids.index(id(value)) :])
    if id(value) in ids_in_cycles:
        return f"<the same {type(value).__name__} again>"
    path = (*ancestor_ids, id(value))
    with suppress(Exception):  # the repr below stands for whatever fails
        if len(path) > _MAX_DEPTH or isinstance(value, Iterator):  # reading an iterator would use it up, or never end
            return show(value, _MAX_REPR_LENGTH)
        if _has_fields(value):
            pairs = [
                [_key_text(name), _to_jsonable_leniently(field, path, ids_in_cycles)]
                for name, field in fields_of(value).items()
            ]
            as_object = dict(pairs)
            return as_object if len(as_object) == len(pairs) else pairs  # keys such as 1 and "1" would collide
        if isinstance(value, list | tuple | set | frozenset):
            return [_to_jsonable_leniently(each, path, ids_in_cycles) for each in value]
        if isinstance(value, BaseModel):  # one field that is NaN must not turn the whole model into text
            return _to_jsonable_leniently(to_jsonable(value), path, ids_in_cycles)
        plain = to_jsonable(value)
        _encode(plain)  # raises an error for NaN, for example
        return plain
    return repr(value) if type(value) in (bytes, bytearray) else show(value, _MAX_REPR_LENGTH)


def _key_text(key: Any) -> str:
    """Return any key of a mapping as the text that a JSON object needs."""
    if isinstance(key, str):
        return key
    return json.dumps(key) if type(key) in PLAIN_TYPES else show(key, _MAX_REPR_LENGTH)


_encode = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode
_encode_with_nan = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def to_json_line(value: Any, *, allow_nan: bool = False, base64: bool = False) -> str:
    """Return `value` as one line of JSON. Raises: ValueError or TypeError if JSON cannot hold it."""
    with suppress(RecursionError):  # leave a very deep value to the encoder, which also names a cycle as such
        value = to_jsonable(value, base64=base64)
    return _encode_with_nan(value) if allow_nan else _encode(value)
