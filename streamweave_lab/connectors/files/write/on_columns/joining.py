"""Put rows of bytes together from Arrow arrays that have one piece for each row.

Arrays and scalars are made from buffers, because pyarrow imports pandas to convert a Python value.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from streamweave_lab.columns.arrays import array_of_labels, from_numpy
from streamweave_lab.columns.vector import Array


@lru_cache(maxsize=4096)
def scalar(text: str) -> Any:
    """Return a text as an Arrow scalar. Raises: NeedsRows if it is not valid."""
    return array_of_labels(text, [text])[0]


def joined(pieces: Iterable[Any], between: str = "", missing: str | None = None) -> Any:
    """Join arrays of texts and constant texts, row by row. A null counts as `missing`, or else makes its row null."""
    arguments = [scalar(each) if isinstance(each, str) else each for each in (*pieces, between)]
    handling = "emit_null" if missing is None else "replace"
    return pc.binary_join_element_wise(*arguments, null_handling=handling, null_replacement=missing or "")


def cut_out(data: Any, starts: Array, ends: Array, missing: Array | None = None) -> Any:
    """Return ascending ranges of a buffer as an array of texts. Nothing checks that they are UTF-8."""
    offsets = np.empty(2 * len(starts), np.int32)
    offsets[::2] = starts
    offsets[1::2] = ends
    with_gaps = pa.StringArray.from_buffers(len(offsets) - 1, pa.py_buffer(offsets), pa.py_buffer(data))
    return pc.take(with_gaps, from_numpy(np.arange(0, len(offsets), 2), missing), boundscheck=False)


def as_list(rows: Any) -> list[bytes]:
    """Return the bytes of each text."""
    values: list[bytes] = rows.view(pa.binary()).to_pylist()
    return values
