"""Write versions and the keys of changing rows as text, for the sink's own tables, and read them back unchanged.

A column would not do: SQLite has no times or decimals, and PostgreSQL needs one type. The text is JSON. A value that
JSON lacks is an object with one entry, such as `{"date": "2024-03-25"}`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any, cast
from uuid import UUID

from streamweave_lab.graph.items.plain_values import to_plain
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show

_has_nanoseconds = re.compile(r"\.\d{6}0*[1-9]").search


def _datetime_in(text: str) -> datetime:
    """Return the time in a text. One with nanoseconds is a value of pandas, because Python would cut them off."""
    moment = datetime.fromisoformat(text)  # it refuses other texts, at which pandas would guess
    if not _has_nanoseconds(text):
        return moment
    with needing("reading times with nanoseconds", "pandas"):
        import pandas as pd
    return cast("datetime", pd.Timestamp(text))


PARSERS: dict[str, Callable[[str], Any]] = {
    "datetime": _datetime_in,
    "Timestamp": _datetime_in,
    "date": date.fromisoformat,
    "time": time.fromisoformat,
    "Decimal": Decimal,
    "UUID": UUID,
    "bytes": bytes.fromhex,
}
"""By the name of a type: the function that makes its values from texts."""


def _as_object(value: Any) -> Any:
    value = to_plain(value)
    for kind in (datetime, date, time, Decimal, UUID, bytes):
        if isinstance(value, kind):
            return {kind.__name__: value.hex() if isinstance(value, bytes) else str(value)}
    if isinstance(value, int | float | str):
        return value
    raise TypeError(
        f"a table cannot keep {show(value, 80)} as a version; use a number, a text, a time or a list of them"
    )


def _as_object_or_text(value: Any) -> Any:
    try:
        return _as_object(value)
    except TypeError:
        return repr(value)


exact_text = json.JSONEncoder(default=_as_object).encode
"""Returns the text of a version. Raises: TypeError for a value of another type."""
identifying_text = json.JSONEncoder(default=_as_object_or_text).encode
"""The same for any key. A value of another type is known by its `repr`."""
_decode = json.JSONDecoder(parse_constant=str).decode  # NaN would not equal itself


def value_in(text: str) -> Any:
    """Return the value of such a text. Lists become tuples."""
    return int(text) if text.isdigit() else _restored(_decode(text))


def _restored(value: Any) -> Any:
    if type(value) is list:
        return tuple(map(_restored, value))
    if type(value) is dict:
        [(kind, text)] = value.items()
        return PARSERS[kind](text)
    return value


def rank_of(version: Any) -> float | None:
    """Return a float that is never less for a later version; None for texts and lists, which no float can order."""
    if isinstance(version, (int, float, Decimal)):
        return float(version)
    if isinstance(version, datetime):
        return (version if version.tzinfo else version.replace(tzinfo=UTC)).timestamp()
    return float(version.toordinal()) if isinstance(version, date) else None
