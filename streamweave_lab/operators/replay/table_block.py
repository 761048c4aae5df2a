"""The Block of a replayed table. It has a module of its own, because it needs NumPy and pyarrow."""

from __future__ import annotations

from typing import Any

import pyarrow as pa

from streamweave_lab.columns.arrays import is_plain, without_nan
from streamweave_lab.columns.batch import Block
from streamweave_lab.columns.vector import Array, vector_of
from streamweave_lab.graph.on_columns import AllNeedRows, NeedsRows


class TableBlock(Block):
    """Some rows of a user's table, whose values nobody has checked."""

    has_nan: bool

    def array(self, name: str, places: slice | Array) -> Any:
        """Return some rows of a column of a plain type. Each library makes other Python values of the other types."""
        try:
            array = super().array(name, places)
            if not is_plain(array.type):
                raise NeedsRows(f"{name!r} has the type {array.type}")
            if pa.types.is_temporal(array.type):
                vector_of(name, array)  # it refuses years that Python cannot hold
        except NeedsRows as reason:
            raise AllNeedRows(str(reason)) from None
        return array if self.has_nan else without_nan(array)
