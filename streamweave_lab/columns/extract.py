"""Extract: a copy of some fields of some rows, which needs its source no longer and can be stored.

It is a `Block`, so nodes on columns take it like any other. Its rows are dicts of just these fields.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import partial
from typing import Any
from zoneinfo import ZoneInfo

import numpy as np

from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.columns.vector import Array, Vector, distinct_of, joined_vector
from streamweave_lab.graph.checks.zones import zone_name
from streamweave_lab.graph.items.dict_rows import as_dicts
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.graph.values.dates import as_datetime, as_time

_TIMES = ("instant", "local time")


class Extract(Block):
    """A table of `vectors`. For each field of datetimes, `examples` has one of them, which shows their zone."""

    def __init__(self, length: int, vectors: Mapping[str, Vector], examples: Mapping[str, datetime]) -> None:
        self._examples = examples
        self.vectors = {name: _without_spare_labels(vector) for name, vector in vectors.items()}
        for name, example in examples.items():
            if example.tzinfo is not None:
                self.vectors[name] = self.vectors[name]._replace(zone=zone_name(example.tzinfo))
        super().__init__(length, lambda _: None, partial(_rows, self.vectors, examples), tuple(vectors))
        self._vector_or_reason.update(self.vectors)

    @classmethod
    def of(cls, columns: Columns, names: Sequence[str]) -> Extract:
        """Return some fields of a batch. Raises: NeedsRows if their values would not stay exactly as they are."""
        vectors = {name: columns.vector(name) for name in names}
        examples = {name: _example(columns, name, each) for name, each in vectors.items() if each.kind in _TIMES}
        return cls(len(columns), vectors, examples)

    @classmethod
    def joined(cls, parts: Sequence[Extract]) -> Extract:
        """Return the rows of all parts, which must have the same `kinds`."""
        vectors = {name: joined_vector([part.vectors[name] for part in parts]) for name in parts[0].vectors}
        return cls(sum(part.length for part in parts), vectors, parts[0]._examples)

    @property
    def kinds(self) -> list[object]:
        """The type of each field's values, and the zones."""
        zones = [each.tzinfo for each in self._examples.values()]
        return [*(type(each.labels[0]) if each.labels else each.kind for each in self.vectors.values()), *zones]

    def at(self, rows: Array) -> Extract:
        """Return a copy of some rows."""
        return Extract(len(rows), {name: vector.at(rows) for name, vector in self.vectors.items()}, self._examples)

    def stored(self) -> dict[str, list[Any]]:
        """Return each field as plain data: kind, values, the bits of missing ones, and labels or example."""
        stored = {}
        for name, vector in self.vectors.items():
            kind, values, missing, labels, *_ = _without_spare_labels(vector, tolerated=0)
            bits = np.packbits(missing).tobytes() if missing is not None and missing.any() else None
            stored[name] = [kind, stored_array(values), bits, self._examples.get(name, labels)]
        return stored

    @classmethod
    def from_stored(cls, length: int, stored: Mapping[str, list[Any]]) -> Extract:
        """Return the table that has returned `stored`."""
        vectors = {}
        for name, (kind, values, bits, labels) in stored.items():
            missing = bits and np.unpackbits(np.frombuffer(bits, np.uint8), count=length).view(bool)
            vectors[name] = Vector(kind, array_from(values, length), missing, None if kind in _TIMES else labels)
        return cls(length, vectors, {name: example for name, (kind, *_, example) in stored.items() if kind in _TIMES})


def stored_array(values: Array) -> list[Any]:
    """Return NumPy's name for the layout of an array, and its bytes. Small whole numbers take fewer bytes."""
    if values.dtype.kind == "i" and values.min() >= 0:
        values = values.astype(np.min_scalar_type(values.max()))
    return [values.dtype.str, values.tobytes()]


def array_from(stored: list[Any], length: int) -> Array:
    """Return what `stored_array` was given. Raises: ValueError for too few bytes, or a layout with objects."""
    layout, data = stored
    values: Array = np.frombuffer(data, layout, length)
    return values.astype(np.int64) if values.dtype.kind == "u" else values


def _example(columns: Columns, name: str, vector: Vector) -> datetime:
    """Return one datetime of a field. Raises: NeedsRows unless the others can be made from it and the vector."""
    if not vector.is_cut and (vector.kind == "local time" or vector.zone is not None):
        row = columns[0 if vector.missing is None else int(vector.missing.argmin())]
        value = row[name] if type(row) is dict else None
        if type(value) is datetime and type(value.tzinfo) in (type(None), timezone, ZoneInfo):
            return as_datetime(as_time(value))  # in its zone, also if it has a fixed offset for a repeated hour
    raise NeedsRows(f"the times in {name!r} keep their zones and digits only in whole rows")


def _datetimes(microseconds: list[int | None], zone: tzinfo | None) -> list[datetime | None]:
    epoch = datetime(1970, 1, 1, tzinfo=zone and UTC)
    moments = [None if each is None else epoch + timedelta(microseconds=each) for each in microseconds]
    return moments if zone is None else [each and each.astimezone(zone) for each in moments]


def _rows(vectors: Mapping[str, Vector], examples: Mapping[str, datetime], indexes: Sequence[int]) -> list[Any]:
    places = slice(indexes.start, indexes.stop) if isinstance(indexes, range) else np.asarray(indexes)
    cells = {name: vector.at(places).tolist() for name, vector in vectors.items()}
    cells |= {name: _datetimes(cells[name], example.tzinfo) for name, example in examples.items()}
    return as_dicts(cells, len(indexes))


def _without_spare_labels(vector: Vector, tolerated: int = 1) -> Vector:
    """Drop the labels that no row has, unless there are at most `tolerated` labels for each row."""
    if vector.labels is None or len(vector.labels) <= tolerated * len(vector.values):
        return vector
    used, codes = distinct_of(vector.values)
    return vector._replace(values=codes, labels=[vector.labels[code] for code in used.tolist()])
