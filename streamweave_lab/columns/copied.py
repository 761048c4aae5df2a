"""Copies of batches, for nodes that keep rows beyond their turn.

An ordinary batch keeps its source's whole table alive, and the user may change that table later. A copy has only its
own rows, as Arrow arrays. It gives the same Python rows as the original.
"""

from __future__ import annotations

import sys
from collections.abc import Collection, Hashable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, tzinfo
from functools import lru_cache, partial
from typing import Any, NamedTuple

import pyarrow as pa

from streamweave_lab.columns.arrays import plain_array
from streamweave_lab.columns.batch import Block, Cells, Columns, places_of
from streamweave_lab.columns.python_values import python_values, timestamps
from streamweave_lab.graph.on_columns import AllNeedRows
from streamweave_lab.graph.values.equality import disambiguate_time


class TimeForm(NamedTuple):
    """The details of Python's times that their Arrow type lacks."""

    zone: tzinfo | None
    pandas_unit: str | None
    """The unit, if they are Timestamps of pandas."""
    is_settled: bool
    """Whether a time has a fixed offset in the hour that the clocks repeat."""

    def values(self, array: Any) -> list[Any]:
        """Return the times of an Arrow array in this form."""
        if self.pandas_unit is None:
            times = timestamps(array, self.zone)
        else:
            series = array.to_pandas().dt.as_unit(self.pandas_unit)
            series = series if self.zone is None else series.dt.tz_convert(self.zone)
            times = series.astype(object).where(series.notna(), None).tolist()
        return list(map(disambiguate_time, times)) if self.is_settled else times


class ArrowBlock(Block):
    """The rows of Arrow arrays, all of whose values Python can hold."""

    def __init__(self, length: int, arrays: Mapping[str, Any], forms: Mapping[str, TimeForm]) -> None:
        super().__init__(length, arrays.get, names=tuple(arrays), cells=partial(_cells, arrays, forms))
        self.forms = forms
        self.settled = [name for name, form in forms.items() if form.is_settled]


def copy_of(*parts: Columns) -> Columns:
    """Return a copy of the rows of one or more batches, in one ArrowBlock. Raises: NeedsRows, also if types differ."""
    names = parts[0].names
    if any(part.names != names for part in parts):
        raise AllNeedRows("its batches have different columns")
    if not all(part.block.has_dicts for part in parts):
        raise AllNeedRows("its items are objects of a class")
    joined = {name: joined_array(parts, name, "its batches") for name in names}
    arrays = {name: array for name, (array, _) in joined.items()}
    forms = {name: form for name, (_, form) in joined.items() if form is not None}
    return Columns(ArrowBlock(sum(map(len, parts)), arrays, forms))


def joined_array(parts: Sequence[Columns], name: str, called: str) -> tuple[Any, TimeForm | None]:
    """Return a field of all parts as one plain array, and the form of its times. Raises: NeedsRows if types differ."""
    pieces = [part.array(name) for part in parts]
    filled = [(part, piece) for part, piece in zip(parts, pieces, strict=True) if piece.null_count < len(piece)]
    kinds = [(piece.type, _form_of(part, name, piece)) for part, piece in filled] or [(pieces[0].type, None)]
    if any(each != kinds[0] for each in kinds):
        raise AllNeedRows(f"{name!r} has different types in {called}")
    kind, form = kinds[0]
    return pa.concat_arrays([each if each.type == kind else pa.nulls(len(each), kind) for each in pieces]), form


def _form_of(columns: Columns, name: str, array: Any) -> TimeForm | None:
    """Return the form of a column of times, which one of its values shows. Raises: NeedsRows."""
    if not pa.types.is_timestamp(array.type):
        return None
    if isinstance(columns.block, ArrowBlock):
        return columns.block.forms.get(name)
    example = columns.example(name)
    is_of_pandas = type(example) is getattr(sys.modules.get("pandas"), "Timestamp", None)
    if is_of_pandas or type(example) is datetime:
        with suppress(ValueError):  # Arrow has no name for the zone
            is_zone = _is_zone if isinstance(example.tzinfo, Hashable) else _is_zone.__wrapped__
            if is_zone(array.type.tz, example.tzinfo, str(example.tzinfo)):
                return TimeForm(example.tzinfo, example.unit if is_of_pandas else None, name in columns.block.settled)
    raise AllNeedRows(f"the times in {name!r} keep their zones only in whole rows")


@lru_cache(maxsize=64)  # each of Arrow's conversions tries to import libraries that may be absent, which is slow
def _is_zone(arrows_name: str | None, zone: tzinfo | None, _own_name: str) -> bool:
    """Return whether Arrow means this zone. The cache needs its own name too, because equal offsets are equal."""
    return _zone_name(zone) == _zone_name(pa.lib.string_to_tzinfo(arrows_name) if arrows_name else None)


def _zone_name(zone: tzinfo | None) -> str | None:
    return None if zone is None else str(pa.lib.tzinfo_to_string(zone))


def _cells(
    arrays: Mapping[str, Any], forms: Mapping[str, TimeForm], names: Collection[str], indexes: Sequence[int]
) -> Cells:
    places = places_of(indexes)
    converters = {name: forms[name].values if name in forms else python_values for name in names}
    return {name: convert(plain_array(arrays[name], places)) for name, convert in converters.items()}
