"""Read texts as times, many at once.

Arrow's strptime takes the 31st of February, but its cast of ISO text is strict. So texts in a format of fixed width
have their digits moved into ISO text, which is then cast. Python reads all other texts, each distinct one once.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import bytes_of
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.operations.dates import days_of
from streamweave_lab.columns.operations.distinct import (
    method,
)
from streamweave_lab.columns.operations.texts import arrow_of, by_python
from streamweave_lab.columns.operations.zones import (
    in_zone,
)
from streamweave_lab.columns.vector import (
    Array,
    Vector,
    null_mask,
    numbers_of,
    vector_of,
)
from streamweave_lab.graph.checks.zones import zone_name
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.operations.methods import constant_arguments
from streamweave_lab.graph.values.dates import zone_named
from streamweave_lab.graph.values.time_parser import plain_formats

_ISO = r"^\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d(\.\d{1,6})?)?(Z|[+-]\d\d(:?\d\d)?)?)?$"
"""The ISO texts that Arrow and Python read alike."""
_ZONE = re.compile(r":.*[Z+-]")
_DEFAULT = np.frombuffer(b"1900-01-01T00:00:00.000000", np.uint8)
_PLACES = {"Y": (0, 4), "m": (5, 7), "d": (8, 10), "H": (11, 13), "M": (14, 16), "S": (17, 19), "f": (20, 26)}
"""Where the digits of each directive are in that text."""


def to_datetime(expression: Expression, columns: Columns) -> Vector:
    """Return the times that texts show."""
    if (arguments := constant_arguments(expression)) is None:
        return method(expression, columns)
    date_format, zone, _, ambiguous = arguments
    array = arrow_of(expression.operands[0], columns)
    if (times := _times(array, date_format)) is None:
        return by_python(expression, array)
    if times.kind == "instant":
        return times._replace(zone=zone_name(zone_named(zone or "UTC")))
    return in_zone(times, zone, ambiguous)


def to_date(expression: Expression, columns: Columns) -> Vector:
    """Return the dates that texts show."""
    if (arguments := constant_arguments(expression)) is None:
        return method(expression, columns)
    array = arrow_of(expression.operands[0], columns)
    times = _times(array, arguments[0])
    return by_python(expression, array) if times is None or times.kind == "instant" else days_of(times)


def _times(array: Any, date_format: str | None) -> Vector | None:
    if pa.types.is_timestamp(array.type):  # the source has read them already
        return vector_of("the result", array)
    return quickly_parsed(array, date_format)


def quickly_parsed(texts: Any, date_format: str | None) -> Vector | None:
    """Return an Arrow array of texts as times; None if Python must read some. Without a format, they are ISO text."""
    if texts.type != pa.string() or texts.null_count == len(texts):
        return None
    present = texts.drop_null() if texts.null_count else texts
    if date_format is None:
        iso = _proven_iso(present)
    else:
        iso = next(filter(None, (_as_iso(present, each) for each in plain_formats(date_format))), None)
    if iso is None:
        return None
    try:
        times = vector_of("the result", iso.cast(pa.timestamp("us", "UTC" if _ZONE.search(iso[0].as_py()) else None)))
    except (pa.ArrowInvalid, NeedsRows):
        return None
    if not texts.null_count:
        return times
    missing = null_mask(texts)
    return times.at((~missing).cumsum() - 1)._replace(missing=missing)


def _proven_iso(texts: Any) -> Any:
    # Mostly all texts have their digits where the first has them, and the same signs between. Then it speaks for all.
    if (table := _table_of(texts)) is not None:
        shapes = (table - np.uint8(ord("0"))).clip(9)
        if (shapes[1:] == shapes[:-1]).all():
            return texts if re.fullmatch(_ISO, texts[0].as_py(), re.ASCII) else None
    return texts if pc.all(pc.match_substring_regex(texts, _ISO)).as_py() else None


def _table_of(texts: Any) -> Array | None:
    """Return the bytes with a row for each text; None unless all have the same length."""
    widths = numbers_of(pc.binary_length(texts), np.int32)
    return bytes_of(texts).reshape(len(texts), widths[0]) if widths.min() == widths.max() else None


def _as_iso(texts: Any, date_format: str) -> Any:
    table = _table_of(texts)
    if table is None or (layout := _layout(date_format, table.shape[1])) is None:
        return None
    default = _DEFAULT if "%f" in date_format else _DEFAULT[: _PLACES["S"][1]]
    iso = np.tile(default, (len(texts), 1))
    for column, place in zip(np.ascontiguousarray(table.T), layout, strict=True):
        least, most = b"09" if isinstance(place, int) else place * 2
        if column.min() < least or column.max() > most:
            return None
        if isinstance(place, int):
            iso[:, place] = column
    offsets = np.arange(len(texts) + 1, dtype=np.int32) * len(default)
    return pa.StringArray.from_buffers(len(texts), pa.py_buffer(offsets), pa.py_buffer(iso))


@lru_cache(maxsize=256)
def _layout(date_format: str, width: int) -> list[int | bytes] | None:
    """Return for each byte of a text its place in ISO text, or else the byte that it must be; None if none fits."""
    if date_format != date_format.strip() or not re.fullmatch(r"(%[YmdHMS]|[^%\d])+(%f[^%\d]*)?", date_format):
        return None
    layout: list[int | bytes] = []
    for token in re.findall(rb"%.|.", date_format.encode(), re.DOTALL):
        layout += range(*_PLACES[chr(token[1])]) if len(token) == 2 else [token]
    unused = range(len(_DEFAULT) - min(len(layout) - width, 5), len(_DEFAULT))  # a fraction may have fewer digits
    layout = [place for place in layout if place not in unused]
    return layout if len(layout) == width else None
