"""Extract: a copy of some fields of some rows, which needs its source no longer and can be stored.

It is a `Block`, so nodes on columns take it like any other. Its rows are dicts of just these fields.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import numpy as np

from streamweave_lab.columns.batch import Block
from streamweave_lab.columns.vector import Array, Vector, distinct_of


class Extract(Block):
    """A table of `vectors`. They must not have times, whose zones a Vector lacks."""

    def __init__(self, length: int, vectors: Mapping[str, Vector]) -> None:
        self.vectors = {name: _without_spare_labels(vector) for name, vector in vectors.items()}
        super().__init__(length, lambda _: None, partial(_rows, self.vectors), tuple(vectors))
        self._vector_or_reason.update(self.vectors)

    @classmethod
    def joined(cls, parts: Sequence[Extract]) -> Extract:
        """Return the rows of all parts, which must have the same `kinds`."""
        vectors = {name: _joined([part.vectors[name] for part in parts]) for name in parts[0].vectors}
        return cls(sum(part.length for part in parts), vectors)

    @property
    def kinds(self) -> list[object]:
        """The type of each field's values."""
        return [type(each.labels[0]) if each.labels else each.kind for each in self.vectors.values()]

    def at(self, rows: Array) -> Extract:
        """Return a copy of some rows."""
        return Extract(len(rows), {name: vector.at(rows) for name, vector in self.vectors.items()})

    def stored(self) -> dict[str, list[Any]]:
        """Return each field as plain data: its kind, its values, the bits of missing ones, and its labels."""
        stored = {}
        for name, vector in self.vectors.items():
            kind, values, missing, labels, _ = _without_spare_labels(vector, tolerated=0)
            bits = np.packbits(missing).tobytes() if missing is not None and missing.any() else None
            stored[name] = [kind, stored_array(values), bits, labels]
        return stored

    @classmethod
    def from_stored(cls, length: int, stored: Mapping[str, list[Any]]) -> Extract:
        """Return the table that has returned `stored`."""
        vectors = {}
        for name, (kind, values, bits, labels) in stored.items():
            missing = bits and np.unpackbits(np.frombuffer(bits, np.uint8), count=length).view(bool)
            vectors[name] = Vector(kind, array_from(values, length), missing, labels)
        return cls(length, vectors)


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


def _rows(vectors: Mapping[str, Vector], indexes: Sequence[int]) -> list[Any]:
    rows: list[dict[str, Any]] = [{} for _ in indexes]
    places = slice(indexes.start, indexes.stop) if isinstance(indexes, range) else np.asarray(indexes)
    for name, vector in vectors.items():
        for row, value in zip(rows, vector.at(places).tolist(), strict=True):
            row[name] = value
    return rows


def _without_spare_labels(vector: Vector, tolerated: int = 1) -> Vector:
    """Drop the labels that no row has, unless there are at most `tolerated` labels for each row."""
    if vector.labels is None or len(vector.labels) <= tolerated * len(vector.values):
        return vector
    used, codes = distinct_of(vector.values)
    return vector._replace(values=codes, labels=[vector.labels[code] for code in used.tolist()])


def _joined(vectors: Sequence[Vector]) -> Vector:
    labels = vectors[0].labels
    values = [each.values for each in vectors]
    if any(each.labels is not labels for each in vectors):
        codes: dict[Any, int] = {}
        new_codes = [[codes.setdefault(label, len(codes)) for label in each.labels or ()] for each in vectors]
        values = list(map(np.take, new_codes, values))
        labels = list(codes)
    masks = [np.zeros(len(each.values), bool) if each.missing is None else each.missing for each in vectors]
    missing = np.concatenate(masks)
    return Vector(vectors[0].kind, np.concatenate(values), missing if missing.any() else None, labels)
