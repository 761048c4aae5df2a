"""Make the lines of CSV and JSON from columns. Where Arrow spells a value differently from Python, Python does it."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import array_of_labels, bytes_of, from_numpy, is_plain, offsets_of
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.vector import numbers_of
from streamweave_lab.connector_base.json_values import to_jsonable
from streamweave_lab.connectors.files.write.formulas import FIRST_CHARACTERS, has_formula
from streamweave_lab.connectors.files.write.on_columns.joining import as_list, joined, scalar
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows

_DELIMITERS = ",;\t|"
"""No number or time has one of these, so only texts need quotes."""
_MAY_BEGIN_FORMULA = np.isin(np.arange(256), [each.encode()[0] for each in FIRST_CHARACTERS])
_UTC = ("UTC", "+00:00")
_json_text = json.JSONEncoder(ensure_ascii=False).encode


def csv_lines(
    columns: Columns, names: Sequence[str], delimiter: str, cell: Callable[[Any], str], *, seeks_formulas: bool
) -> list[bytes]:
    """Return lines with the fields `names`. `cell` spells a time. Raises: NeedsRows, also for a formula."""
    if delimiter not in _DELIMITERS:
        raise AllNeedRows("its delimiter is not a comma, a semicolon, a tab or a bar")
    cells: dict[str, Any] = dict.fromkeys(names, "")
    for name, array in _plain_arrays(columns).items():
        if pa.types.is_string(array.type):
            if seeks_formulas and _has_formula(array):
                raise NeedsRows(f"{name!r} has text that a spreadsheet would run as a formula")
            cells[name] = _quoted_for_csv(array, delimiter)
        elif pa.types.is_timestamp(array.type):
            cells[name] = _times(columns, name, array, cell, utc="+00:00")
        elif pa.types.is_boolean(array.type):
            cells[name] = pc.if_else(array, scalar("True"), scalar("False"))
        else:
            cells[name] = _floats(array, repr) if pa.types.is_floating(array.type) else array.cast(pa.string())
    lines = joined(cells.values(), delimiter, missing="")
    if (is_blank := np.diff(offsets_of(lines)) < len(names)).any():  # readers would skip such a line
        lines = pc.if_else(from_numpy(is_blank), scalar(delimiter.join(['""'] * len(names))), lines)
    return as_list(joined([lines, "\r\n"]))


def json_lines(columns: Columns, *, allow_nan: bool) -> list[bytes]:
    """Return a line with an object for each row. Raises: NeedsRows."""
    pieces = []
    before = "{"
    for name, array in _plain_arrays(columns).items():
        if not allow_nan and pa.types.is_floating(array.type) and pc.is_finite(array).false_count:
            raise NeedsRows(f"{name!r} has NaN or Infinity")
        texts = _json_values(columns, name, array)
        quote = '"' if pa.types.is_string(array.type) or pa.types.is_temporal(array.type) else ""
        if quote and array.null_count:
            texts, quote = joined([quote, texts, quote]), ""
        pieces += [f"{before}{_json_text(name)}:{quote}", texts]
        before = f"{quote},"
    return as_list(joined([*pieces, before[:-1] + "}\n"], missing="null"))


def _plain_arrays(columns: Columns) -> dict[str, Any]:
    table = columns.table()
    for field in table.schema:
        if not is_plain(field.type):
            raise AllNeedRows(f"{field.name!r} has the type {field.type}")
    return dict(zip(table.schema.names, table.columns, strict=True))


def _json_values(columns: Columns, name: str, array: Any) -> Any:
    """Return values as JSON has them, but without quotes."""
    if pa.types.is_floating(array.type):
        return _floats(array, _json_text)
    if pa.types.is_timestamp(array.type):
        times = _times(columns, name, array, to_jsonable, utc="Z")
        return times if (numbers_of(array, np.int64) % 10**6).all() else pc.replace_substring(times, ".000000", "")
    if not pa.types.is_string(array.type):
        return array.cast(pa.string())
    data = bytes_of(array).tobytes()
    if b'"' in data or b"\\" in data or np.frombuffer(data, np.uint8).min(initial=255) < ord(" "):
        needs_escapes = pc.match_substring_regex(array, r'[\x00-\x1f"\\]')
        return _respelt(array, array, needs_escapes, lambda text: _json_text(text)[1:-1])
    return array


def _quoted_for_csv(texts: Any, delimiter: str) -> Any:
    special = f'{delimiter}"\r\n'
    if not any(map(bytes_of(texts).tobytes().__contains__, special.encode())):
        return texts
    quoted = joined(['"', pc.replace_substring(texts, '"', '""'), '"'])
    return pc.if_else(pc.match_substring_regex(texts, f"[{special}]"), quoted, texts)


def _has_formula(texts: Any) -> bool:
    offsets = offsets_of(texts)
    first_bytes = np.frombuffer(bytes_of(texts).tobytes() + b"x", np.uint8).take(offsets[:-1] - offsets[0])
    is_suspect = _MAY_BEGIN_FORMULA.take(first_bytes)
    return bool(is_suspect.any()) and has_formula(texts.filter(from_numpy(is_suspect)).to_pylist())


def _floats(array: Any, spell: Callable[[float], str]) -> Any:
    """Arrow has the digits of Python. But it leaves out ".0", and uses exponents for other numbers."""
    texts = array.cast(pa.string())
    with np.errstate(invalid="ignore"):  # a missing value may have the bits of a signalling NaN
        sizes = np.abs(numbers_of(array, np.float64))
        is_whole = sizes == np.floor(sizes)
        is_ordinary = ((sizes >= 1e-4) & (sizes < 1e10)) | (sizes == 0)
    if is_whole.any():
        texts = pc.if_else(from_numpy(is_whole), joined([texts, ".0"]), texts)
    if is_ordinary.all():
        return texts
    return _respelt(texts, array, pc.and_(from_numpy(~is_ordinary), array.is_valid()), spell)


def _times(columns: Columns, name: str, array: Any, spell: Callable[[Any], str], utc: str) -> Any:
    """Return times in ISO 8601. `utc` is the suffix for that zone."""
    if array.type.tz in (None, *_UTC):
        texts = pc.binary_replace_slice(array.view(pa.timestamp("us")).cast(pa.string()), 10, 11, "T")
        return joined([texts, utc]) if array.type.tz else texts
    # Arrow has its own rules for zones, which differ from Python's in distant years.
    texts = array_of_labels(name, [spell(each) or "" for each in columns.cells([name])[name]])
    return pc.if_else(array.is_valid(), texts, pa.nulls(len(texts), pa.string()))


def _respelt(texts: Any, values: Any, chosen: Any, spell: Callable[[Any], str]) -> Any:
    """Return `texts` with what `spell` makes of the `chosen` values."""
    spelt = array_of_labels("", list(map(spell, values.filter(chosen).to_pylist())))
    return pc.replace_with_mask(texts, chosen, spelt)
