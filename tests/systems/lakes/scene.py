"""What the system tests of the sinks share: a sink of each kind with its judge, and a process that can be killed."""

import json
import os
import subprocess
import sys
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

import polars as pl
import pytest

from streamweave_lab import connectors as c
from streamweave_lab.state import outages
from tests.connectors.lakes.outputs import DeltaOutput, IcebergOutput
from tests.systems.lakes.job import row_of

KINDS = ("delta", "parquet", "iceberg", "merge")


class Scene:
    """A sink of one of the `KINDS`, partitioned by day. It writes through `line`, and is judged without it."""

    def __init__(self, kind, s3, line, folder):
        self.kind, self.s3, self.line, self.folder = kind, s3, line, folder
        self.output = IcebergOutput(s3=s3) if kind == "iceberg" else DeltaOutput(s3=s3)
        self.url = self.output.place(folder)
        if kind == "iceberg":
            self.output.catalog(folder)  # now, because two that make its tables at once would collide

    def plan(self, login=None, **options):
        """Return the class, arguments and options of the sink. `login` replaces the right credentials."""
        options = {"partition_by": "day", "max_seconds": 0.4} | options
        if self.kind == "iceberg":
            login = self.line.iceberg_properties if login is None else login
            catalog = IcebergOutput().properties(self.folder) | {"name": "tests", "warehouse": self.url} | login
            return {"kind": "IcebergTable", "arguments": [catalog, "shop.sales"], "options": options}
        options["storage_options"] = self.line.options if login is None else login
        if self.kind == "parquet":
            return {"kind": "ParquetFile", "arguments": [f"{self.url}/sales"], "options": options}
        return {"kind": "DeltaTable", "arguments": [self.url], "options": options | self._key()}

    def _key(self):
        return {"key": "key"} if self.kind == "merge" else {}

    def sink(self, login=None, **options):
        plan = self.plan(login, **options)
        return getattr(c, plan["kind"])("out", *plan["arguments"], **plan["options"])

    def rows(self):
        if self.kind == "parquet":
            return pl.scan_parquet(f"{self.url}/sales/", storage_options=self.s3.delta_options).collect().to_dicts()
        return self.output.read(self.folder)

    def has_rows(self):
        if self.kind == "parquet":
            return bool(self.s3.keys(f"{self.url}/sales"))
        return bool(self.rows())

    def check(self, count, others=()):
        """Assert that the output has exactly the first `count` rows and `others`, and that nothing is left over."""
        wanted = [*map(row_of, range(count))]
        if self.kind == "merge":
            wanted = [*{row["key"]: row for row in wanted}.values()]
        wanted = sorted([*wanted, *others], key=lambda row: row["id"])
        with patch.dict(os.environ, POLARS_ICEBERG_PLANNER="pyiceberg"):
            polars = [] if self.kind == "parquet" else [self.output.read_by_polars(self.folder)]
        for rows in (self.rows(), *polars):
            rows.sort(key=lambda row: row["id"])
            found, expected = (Counter(row["id"] for row in each) for each in (rows, wanted))
            assert found == expected, f"lost: {[*expected - found]!s:.200}; too many: {[*found - expected]!s:.200}"
            assert rows == wanted, "values differ"
        chunks = [name for name in self.s3.keys(self.url) if "/staged/" in name]
        # pyiceberg has pyarrow upload its own files in parts, and their names do not tell who has begun them.
        uploads = [name for name in self.s3.uploads(self.url) if "/metadata/" not in name]
        assert not chunks + uploads, f"left over: {chunks}, and the uploads {uploads}"


@contextmanager
def job(folder, plan, postgres=None):
    """Start `job.py`, and kill it afterwards."""
    (folder / "plan.json").write_text(json.dumps(plan | {"postgres": postgres}))
    command = [sys.executable, "-m", "tests.systems.lakes.job", folder]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def drained(process):
    """End a job well, and return how many rows it has sent in all its lives."""
    said, _ = process.communicate(timeout=240)
    assert process.returncode == 0
    return int(said)


@pytest.fixture
def short_pauses(monkeypatch):
    """Lets a run try again soon after an outage, and report it at once."""
    for name, seconds in {"_FIRST_BACKOFF": 0.01, "_LONGEST_BACKOFF": 0.05, "SAY_AFTER": 0.0}.items():
        monkeypatch.setattr(outages, name, seconds)
