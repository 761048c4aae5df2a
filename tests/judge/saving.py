"""Save a drawn table as users have theirs: in files of each format, in folders, and in the tables of libraries."""

from __future__ import annotations

import csv
import json
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from pathlib import Path
from random import Random
from typing import Any
from zoneinfo import ZoneInfo

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

from tests.judge.tables import plain

BAD_CELL = -987654
"""A number that CSV files and workbooks get as the text of a spreadsheet's error."""


def as_arrow(table: pa.Table, folder: Path) -> pa.Table:
    return table


def as_chunks(table: pa.Table, folder: Path) -> pa.Table:
    return pa.Table.from_batches(table.to_batches(max_chunksize=max(5, len(table) // 4)))


def as_polars(table: pa.Table, folder: Path) -> Any:
    return pl.from_arrow(table)


def as_pandas(table: pa.Table, folder: Path) -> pd.DataFrame:
    """With the usual types of pandas, except that whole numbers with gaps do not become floats."""
    frame = table.to_pandas()
    for name, column in zip(table.column_names, table.columns, strict=True):
        if pa.types.is_integer(column.type) and column.null_count:
            frame[name] = pd.array(column.to_pylist(), dtype="Int64")
        elif pa.types.is_struct(column.type):
            frame[name] = column.to_pylist()
    return frame


def as_categories(table: pa.Table, folder: Path) -> pd.DataFrame:
    texts = [field.name for field in table.schema if field.type == pa.string()]
    return as_pandas(table, folder).astype(dict.fromkeys(texts, "category"))


def as_arrow_in_pandas(table: pa.Table, folder: Path) -> pd.DataFrame:
    return table.to_pandas(types_mapper=pd.ArrowDtype)


def as_dicts(table: pa.Table, folder: Path) -> list[dict[str, Any]]:
    """Its times have the zones of zoneinfo. An old pyarrow gives those of pytz, which shards refuse to send."""
    rows = table.to_pylist()
    for field in table.schema:
        if zone := getattr(field.type, "tz", None):
            for row in rows:
                row[field.name] = row[field.name] and row[field.name].astimezone(ZoneInfo(zone))
    return rows


def as_sparse_dicts(table: pa.Table, folder: Path) -> list[dict[str, Any]]:
    """A dict lacks the keys of its missing values, unless no other row has a value for them."""
    optional = {name for name in table.column_names if table[name].null_count < len(table)}
    return [
        {name: value for name, value in row.items() if value is not None or name not in optional}
        for row in as_dicts(table, folder)
    ]


def as_json_lines(table: pa.Table, folder: Path) -> Path:
    return _write_json(as_dicts(table, folder), folder / "rows.jsonl")


def as_sparse_json_lines(table: pa.Table, folder: Path) -> Path:
    return _write_json(as_sparse_dicts(table, folder), folder / "rows.jsonl")


def _write_json(rows: list[dict[str, Any]], path: Path) -> Path:
    path.write_text("".join(json.dumps(row, default=plain) + "\n" for row in rows), encoding="utf-8")
    return path


def as_csv(table: pa.Table, folder: Path, name: str = "rows.csv") -> Path:
    with (folder / name).open("w", newline="", encoding="utf-8") as file:
        writer = csv.writer(file, lineterminator="\n")
        writer.writerow(table.column_names)
        writer.writerows([_cell(plain(value)) for value in row.values()] for row in table.to_pylist())
    return folder / name


def as_csv_of_pandas(table: pa.Table, folder: Path) -> Path:
    times = "%Y-%m-%d %H:%M:%S.%f%z"  # else pandas writes a column of midnights as dates
    as_pandas(table, folder).to_csv(folder / "rows.csv.gz", index=False, date_format=times, lineterminator="\r\n")
    return folder / "rows.csv.gz"


def as_german_csv(table: pa.Table, folder: Path) -> Path:
    """As a German spreadsheet saves it: with a byte order mark, semicolons, decimal commas, and the day first."""
    with (folder / "rows.csv").open("w", newline="", encoding="utf-8-sig") as file:
        writer = csv.writer(file, delimiter=";")
        writer.writerow(table.column_names)
        writer.writerows(map(_german_cell, row.values()) for row in table.to_pylist())
    return folder / "rows.csv"


def _german_cell(value: Any) -> Any:
    if isinstance(value, Decimal):
        return str(value).replace(".", ",")
    if isinstance(value, float):
        return f"{value:.4f}".replace(".", ",")  # with three digits, 2,675 could also be a whole number
    return f"{value:%d.%m.%Y}" if type(value) is date else plain(value)


def _cell(value: Any) -> Any:
    return "#DIV/0!" if value == BAD_CELL else value


def as_excel(table: pa.Table, folder: Path) -> Path:
    from openpyxl import Workbook

    book = Workbook(write_only=True)
    sheet = book.create_sheet()
    sheet.append(table.column_names)
    for row in table.to_pylist():
        sheet.append([*map(_cell, row.values())])
    book.save(folder / "rows.xlsx")
    return folder / "rows.xlsx"


def as_parquet(table: pa.Table, folder: Path) -> Path:
    pq.write_table(table, folder / "rows.parquet", row_group_size=max(16, len(table) - 50))
    return folder / "rows.parquet"


def as_arrow_file(table: pa.Table, folder: Path) -> Path:
    with pa.ipc.new_file(folder / "rows.arrow", table.schema) as writer:
        writer.write_table(table)
    return folder / "rows.arrow"


def _partitions(table: pa.Table, folder: Path, save: Callable[[pa.Table, Path], Path]) -> Path:
    """Divide the rows among folders such as `m=7`, as Hive and Spark do."""
    name = next(name for name in table.column_names if name in ("m", "other_m"))
    values = table[name].to_pylist()
    for value in dict.fromkeys(values):
        part = folder / f"{name}={'__HIVE_DEFAULT_PARTITION__' if value is None else value}"
        part.mkdir()
        save(table.filter([each == value for each in values]).drop_columns(name), part)
    return folder


def as_parquet_partitions(table: pa.Table, folder: Path) -> Path:
    return _partitions(table, folder, as_parquet)


def as_csv_partitions(table: pa.Table, folder: Path) -> Path:
    return _partitions(table, folder, as_csv)


def as_csv_folder(table: pa.Table, folder: Path) -> Path:
    """The later half of the rows is in a subfolder."""
    half = -(-len(table) // 2)
    as_csv(table[:half], folder)
    if len(table) > half:
        (folder / "later").mkdir()
        as_csv(table[half:], folder / "later")
    return folder


def as_csv_with_backup(table: pa.Table, folder: Path) -> Path:
    as_csv(table, folder)
    as_csv(table, folder, "rows.csv~")
    return folder


@dataclass(frozen=True)
class Format:
    save: Callable[[pa.Table, Path], Any]
    """Returns what the source takes: a path or a table."""
    source: str
    lacks: tuple[str, ...] = ()
    """The kinds of values that the format cannot hold, or cannot tell from others."""
    keeps_order: bool = True


_NOT_IN_CSV = ("float32", "struct", "numeral", "NaN", "empty text")
_NOT_IN_JSON = ("float32", "decimal", "NaN")

CSV = Format(as_csv, "CSV", _NOT_IN_CSV)
CSV_WITH_BACKUP = Format(as_csv_with_backup, "CSV", _NOT_IN_CSV)
EXCEL = Format(as_excel, "XLSX", (*_NOT_IN_CSV, "decimal", "big", "zoned", "date"))
IN_MEMORY = tuple(
    Format(save, "Replay")
    for save in (
        as_arrow,
        as_chunks,
        as_polars,
        as_pandas,
        as_categories,
        as_arrow_in_pandas,
        as_dicts,
        as_sparse_dicts,
    )
)
FILES = (
    CSV,
    CSV,
    Format(as_csv_of_pandas, "CSV", _NOT_IN_CSV),
    Format(as_german_csv, "CSV", _NOT_IN_CSV),
    Format(as_parquet, "Parquet"),
    Format(as_parquet, "Parquet"),
    Format(as_arrow_file, "Arrow"),
    Format(as_json_lines, "JSONLines", _NOT_IN_JSON),
    Format(as_sparse_json_lines, "JSONLines", _NOT_IN_JSON),
)
FOLDERS = (
    Format(as_parquet_partitions, "Parquet", keeps_order=False),
    Format(as_csv_partitions, "CSV", _NOT_IN_CSV, keeps_order=False),
    Format(as_csv_folder, "CSV", _NOT_IN_CSV, keeps_order=False),
)
WITH_COLUMNS = tuple(
    each for each in (*IN_MEMORY, *FILES, *FOLDERS) if "dicts" not in each.save.__name__ and each.source != "JSONLines"
)


def draw_format(dice: Random) -> Format:
    return EXCEL if dice.random() < 0.02 else dice.choice((*IN_MEMORY, *FILES, *FOLDERS))
