"""The job of `table_jobs` on Flink's Table API, in streaming mode with parallelism 1. This needs Java.

Run this file with any interpreter that has `apache-flink`, and give it a table and a tiny table of the same format. For
Parquet, put these jars from Maven Central into the folder `pyflink/lib`: flink-sql-parquet of the same version,
hadoop-client-api, hadoop-client-runtime and commons-logging.

It prints the rows and the processor time of the JVM as JSON. No start-up counts: the JVM has done the job five times
before, and the time for the tiny table, which goes into planning and starting the local cluster, is subtracted.
"""

from __future__ import annotations

import csv
import json
import os
import sys
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

WARM_UPS, ROUNDS = 5, 5
SETTINGS = {
    "parallelism.default": "1",
    "pipeline.object-reuse": "true",  # it saves a copy of each row between two steps
    "table.local-time-zone": "UTC",
    **dict.fromkeys(("rest.address", "rest.bind-address", "jobmanager.bind-host"), "127.0.0.1"),
    **dict.fromkeys(("taskmanager.host", "taskmanager.bind-host"), "127.0.0.1"),
}
FORMATS = {
    ".csv": {"format": "csv", "csv.null-literal": ""},
    ".parquet": {"format": "parquet", "parquet.utc-timezone": "true"},
}


def _files(path: object, options: dict[str, str], schema: Any) -> Any:
    from pyflink.table import TableDescriptor

    files = TableDescriptor.for_connector("filesystem").schema(schema).option("path", str(path))
    for name, value in options.items():
        files = files.option(name, value)
    return files.build()


def _stats(tables: Any, path: Path) -> Any:
    from pyflink.table import Schema
    from pyflink.table.expressions import col, lit
    from pyflink.table.window import Tumble

    schema = Schema.new_builder().column("at", "TIMESTAMP(3)").column("sensor", "STRING")
    for name in ("temp", "humidity", "pressure", "volts"):
        schema = schema.column(name, "DOUBLE")
    schema = schema.column("signal", "BIGINT").column("status", "STRING").watermark("at", "`at` - INTERVAL '2' MINUTE")
    valid = tables.from_descriptor(_files(path, FORMATS[path.suffix], schema.build())).filter(col("temp") > -50)
    panes = valid.window(Tumble.over(lit(5).minutes).on(col("at")).alias("pane")).group_by(col("pane"), col("sensor"))
    return panes.select(col("sensor"), col("pane").start, col("temp").avg, col("temp").max, lit(1).count)


def _jvm_seconds() -> float:
    from pyflink.java_gateway import get_gateway

    pid = get_gateway().jvm.java.lang.ProcessHandle.current().pid()
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def _run(tables: Any, path: Path) -> tuple[float, list[list[Any]]]:
    """Return the seconds of all threads of the JVM for one job, and its rows. They go to a file, which is quickest."""
    from pyflink.table import Schema

    with TemporaryDirectory() as folder:
        began = _jvm_seconds()
        _stats(tables, path).execute_insert(_files(folder, {"format": "csv"}, Schema.new_builder().build())).wait()
        seconds = _jvm_seconds() - began
        lines = [line for file in Path(folder).glob("part-*") for line in file.read_text().splitlines()]
    return seconds, [
        [sensor, datetime.fromisoformat(start).replace(tzinfo=UTC).timestamp(), float(mean), float(most), int(n)]
        for sensor, start, mean, most, n in csv.reader(lines)
    ]


def _readable(path: Path, folder: Path) -> Path:
    """Return a table that Flink can read. Its CSV has no header, and a space between date and time."""
    if path.suffix != ".csv":
        return path
    with path.open() as lines, (folder / path.name).open("w") as copy:
        next(lines)
        copy.writelines(line.replace("T", " ", 1) for line in lines)
    return folder / path.name


def sensors(path: Path, tiny: Path) -> dict[str, Any]:
    """Run the job several times in one JVM."""
    from pyflink.common import Configuration
    from pyflink.table import EnvironmentSettings, TableEnvironment

    settings = Configuration()
    for name, value in SETTINGS.items():
        settings.set_string(name, value)
    streaming = EnvironmentSettings.new_instance().in_streaming_mode().with_configuration(settings)
    tables, start_ups, totals = TableEnvironment.create(streaming.build()), [], []
    with TemporaryDirectory() as folder:
        path, tiny = _readable(path, Path(folder)), _readable(tiny, Path(folder))
        for _ in range(WARM_UPS + ROUNDS):
            start_ups.append(_run(tables, tiny)[0])
            seconds, rows = _run(tables, path)
            totals.append(seconds)
    seconds = median(totals[WARM_UPS:]) - median(start_ups[WARM_UPS:])
    return {"seconds": seconds, "totals": totals, "start_ups": start_ups, "rows": rows}


if __name__ == "__main__":
    sys.stdout.write(json.dumps(sensors(*map(Path, sys.argv[1:]))) + "\n")
