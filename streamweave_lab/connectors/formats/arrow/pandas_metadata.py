"""Recover the values that pandas keeps only in the metadata of a Parquet or Arrow file."""

from __future__ import annotations

import json
from typing import Any

from streamweave_lab.helpers.extras import needing


def range_indexes(schema: Any) -> dict[str, range]:
    """Return the values of each named RangeIndex, such as 0, 1, 2. pandas saves only its bounds, and no column."""
    described = (schema.pandas_metadata or {}).get("index_columns", ())
    # An index that has a column is described by a text, and a RangeIndex by a dict.
    return {
        str(index["name"]): range(index["start"], index["stop"], index["step"])
        for index in described
        if isinstance(index, dict) and index.get("name") is not None and str(index["name"]) not in schema.names
    }


def period_frequency(field: Any) -> str | None:
    """Return the frequency of a column of pandas periods, such as "M" for months; None for any other Arrow field."""
    # The type is in the metadata until pandas has registered it with pyarrow, and in `field.type` afterwards.
    metadata = field.metadata or {}
    if metadata.get(b"ARROW:extension:name") == b"pandas.period":
        return str(json.loads(metadata[b"ARROW:extension:metadata"])["freq"])
    return str(field.type.freq) if getattr(field.type, "extension_name", "") == "pandas.period" else None


def period_texts(frequency: str, column: Any) -> list[str | None]:
    """Return an Arrow column of periods, which pandas saves as whole numbers, as texts such as "2026-01"."""
    with needing("reading a column of pandas periods", "pandas"):
        import pandas as pd

    return [None if each is None else str(pd.Period(ordinal=each, freq=frequency)) for each in column.to_pylist()]
