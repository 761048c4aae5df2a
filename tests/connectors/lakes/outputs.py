"""Sinks for lake tables and object stores, and how other programs read and damage what they have written.

Each output is named by a local folder, as `check_between_runs` gives it. With a server `s3`, its files are there.
"""

import io
import shutil
import warnings
from contextlib import suppress
from functools import cache
from hashlib import sha256

import deltalake
import polars as pl
import pyarrow as pa
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.exceptions import NoSuchTableError

from streamweave_lab import connectors as c


def without_empty(rows):
    return [{name: value for name, value in row.items() if value is not None} for row in rows]


class _Output:
    def __init__(self, form="plain", s3=None, **options):
        self.form, self.s3, self.options = form, s3, options

    def place(self, folder):
        if self.s3 is None:
            return str(folder / "table")
        return f"s3://bucket/{sha256(str(folder).encode()).hexdigest()[:12]}"

    def names(self, folder):
        return self.s3.keys(self.place(folder))

    def remove(self, folder, names):
        for name in names:
            self.s3.client.delete_object(
                Bucket="bucket", Key=f"{self.place(folder)}/{name}".removeprefix("s3://bucket/")
            )

    def drop(self, folder):
        if self.s3 is None:
            shutil.rmtree(self.place(folder), ignore_errors=True)
        else:
            self.remove(folder, self.names(folder))


class Objects(_Output):
    KINDS = {"jsonl": c.JSONLinesFile, "csv": c.CSVFile, "parquet": c.ParquetFile, "arrow": c.ArrowFile}  # noqa: RUF012 - never changed
    READERS = {"jsonl": pl.read_ndjson, "csv": pl.read_csv, "parquet": pl.read_parquet, "arrow": pl.read_ipc}  # noqa: RUF012 - never changed

    def __init__(self, suffix, form, s3, **options):
        super().__init__(form, s3, **options)
        self.suffix = suffix

    def make(self, folder, *, is_edited=False, **given):
        options = {"mode": "replace", "storage_options": self.s3.options}
        name = "rows"
        if (self.form == "partitioned") != is_edited:
            name, options["partition_by"] = "rows-{day}", "day"
        elif self.form == "rolling":
            options |= {"max_bytes": 60} if self.suffix == "jsonl" else {"max_rows": 2}
        return self.KINDS[self.suffix](
            "out", f"{self.place(folder)}/{name}.{self.suffix}", **options | self.options | given
        )

    def visible(self, folder):
        return [name for name in self.names(folder) if not name.startswith(".")]

    def content(self, folder, name):
        key = f"{self.place(folder)}/{name}".removeprefix("s3://bucket/")
        return self.s3.client.get_object(Bucket="bucket", Key=key)["Body"].read()

    def read(self, folder):
        contents = filter(None, (self.content(folder, name) for name in self.visible(folder)))
        return without_empty(row for each in contents for row in self.READERS[self.suffix](io.BytesIO(each)).to_dicts())

    def clear(self, folder):
        self.remove(folder, self.visible(folder))


class DeltaOutput(_Output):
    def make(self, folder, *, is_edited=False, **given):
        options = {"mode": "replace", "storage_options": self.s3 and self.s3.options}
        options["key"] = "id" if (self.form == "keyed") != is_edited else None
        options["partition_by"] = "day" if self.form == "partitioned" else None
        return c.DeltaTable("out", self.place(folder), **options | self.options | given)

    @property
    def storage(self):
        return self.s3 and self.s3.delta_options

    def table(self, folder):
        return deltalake.DeltaTable(self.place(folder), storage_options=self.storage)

    def read(self, folder):
        try:
            return without_empty(pa.table(self.table(folder).scan()).to_pylist())
        except deltalake.exceptions.TableNotFoundError:
            return []

    def read_by_polars(self, folder):
        return without_empty(pl.read_delta(self.place(folder), storage_options=self.storage).to_dicts())

    def files(self, folder):
        return self.table(folder).file_uris()

    def append(self, folder, rows):
        deltalake.write_deltalake(
            self.place(folder), pa.Table.from_pylist(rows), mode="append", storage_options=self.storage
        )

    def compact(self, folder):
        self.table(folder).optimize.compact()

    def clear(self, folder, where=None):
        with suppress(deltalake.exceptions.TableNotFoundError):
            self.table(folder).delete(where)


class IcebergOutput(_Output):
    def properties(self, folder):
        warehouse = self.place(folder) if self.s3 else f"file://{self.place(folder)}"
        return {
            "uri": f"sqlite:///{folder}/catalog.db",
            "warehouse": warehouse,
            **(self.s3.iceberg_properties if self.s3 else {}),
        }

    def catalog(self, folder):
        return _catalog(tuple(self.properties(folder).items()))

    def make(self, folder, *, is_edited=False, **given):
        options = {"mode": "replace", "partition_by": "day" if (self.form == "partitioned") != is_edited else None}
        return c.IcebergTable("out", self.catalog(folder), "shop.sales", **options | self.options | given)

    def table(self, folder):
        return self.catalog(folder).load_table("shop.sales")

    def read(self, folder):
        exists = self.catalog(folder).table_exists("shop.sales")
        return without_empty(self.table(folder).scan().to_arrow().to_pylist()) if exists else []

    def read_by_polars(self, folder):
        scan = pl.scan_iceberg(self.table(folder), storage_options=self.s3 and self.s3.delta_options)
        with warnings.catch_warnings(action="ignore", category=pl.exceptions.PerformanceWarning):
            return without_empty(scan.collect().to_dicts())

    def files(self, folder):
        return [task.file.file_path for task in self.table(folder).scan().plan_files()]

    def append(self, folder, rows):
        table = self.table(folder)
        table.append(pa.Table.from_pylist(rows, table.schema().as_arrow()))

    def compact(self, folder):
        """pyiceberg has no compaction, so this writes the same rows in place of all files, as one does."""
        table = self.table(folder)
        table.overwrite(table.scan().to_arrow())

    def clear(self, folder, where="true"):
        with warnings.catch_warnings(action="ignore"), suppress(NoSuchTableError):
            self.table(folder).delete(where)

    def drop(self, folder):
        with suppress(NoSuchTableError):
            self.catalog(folder).drop_table("shop.sales")


@cache
def _catalog(properties):
    """Return a catalog that stays referenced, because SQLite warns of an open connection that is collected."""
    return SqlCatalog("tests", **dict(properties))
