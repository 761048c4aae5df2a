"""Jobs of `table_jobs` and `operator_jobs` on Flink's Table API, in streaming mode with parallelism 1.

Run this file with any interpreter that has `apache-flink`; it needs Java too. For Parquet, put these jars from Maven
Central into the folder `pyflink/lib`: flink-sql-parquet, hadoop-client-api, hadoop-client-runtime and commons-logging.

    peer_flink.py sensors TABLE TINY_TABLE
    peer_flink.py interval_join|sessions_many_keys FOLDER TINY_FOLDER RESULT_FOLDER

It prints the processor time of the JVM as JSON. The rows of `sensors` come with it, and the others go into the last
folder as CSV. No start-up counts: the JVM has done the job before, and the time for the tiny input, which goes into
planning and starting the local cluster, is subtracted. The timed rounds throw their rows away, as our `Count` does.
"""

from __future__ import annotations

import csv
import json
import os
import sys
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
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
READINGS = {
    "sensor": "STRING",
    **dict.fromkeys(("temp", "humidity", "pressure", "volts"), "DOUBLE"),
    "signal": "BIGINT",
    "status": "STRING",
}
EVENTS = {
    "id": "BIGINT",
    "sensor": "STRING",
    "user": "STRING",
    "sku": "BIGINT",
    "qty": "BIGINT",
    "temp": "DOUBLE",
    "page": "STRING",
}
FEES = {"user": "STRING", "fee": "BIGINT"}
LAG = "'30' SECOND"

Job = Callable[[Any, Path], Any]


def _files(path: object, options: dict[str, str], schema: Any) -> Any:
    from pyflink.table import TableDescriptor

    files = TableDescriptor.for_connector("filesystem").schema(schema).option("path", str(path))
    for name, value in options.items():
        files = files.option(name, value)
    return files.build()


def _read(tables: Any, path: Path, columns: dict[str, str], lag: str) -> Any:
    from pyflink.table import Schema

    schema = Schema.new_builder().column("at", "TIMESTAMP(3)").watermark("at", f"`at` - INTERVAL {lag}")
    for name, kind in columns.items():
        schema = schema.column(name, kind)
    return tables.from_descriptor(_files(path, FORMATS[path.suffix], schema.build()))


def _stats(tables: Any, path: Path) -> Any:
    from pyflink.table.expressions import col, lit
    from pyflink.table.window import Tumble

    valid = _read(tables, path, READINGS, "'2' MINUTE").filter(col("temp") > -50)
    panes = valid.window(Tumble.over(lit(5).minutes).on(col("at")).alias("pane")).group_by(col("pane"), col("sensor"))
    return panes.select(col("sensor"), col("pane").start, col("temp").avg, col("temp").max, lit(1).count)


def _interval_join(tables: Any, folder: Path) -> Any:
    from pyflink.table import DataTypes
    from pyflink.table.expressions import col, lit

    events = _read(tables, folder / "events.parquet", EVENTS, LAG)
    fees = _read(tables, folder / "fees.parquet", FEES, LAG).alias("paid", "payer", "fee")
    is_in_time = (col("paid") >= col("at")) & (col("paid") <= col("at") + lit(60).seconds)
    pairs = events.join(fees, (col("user") == col("payer")) & is_in_time)
    paid = col("paid").cast(DataTypes.TIMESTAMP(3))  # a sink takes only one event time
    return pairs.select(col("at"), *map(col, EVENTS), paid, col("fee"))


def _sessions(tables: Any, folder: Path) -> Any:
    from pyflink.table.expressions import col, lit
    from pyflink.table.window import Session

    gap = lit(299_999).millis  # Flink's session goes on after a pause of just its gap, and ours ends
    events = _read(tables, folder / "events.parquet", EVENTS, LAG)
    panes = events.window(Session.with_gap(gap).on(col("at")).alias("pane")).group_by(col("pane"), col("user"))
    return panes.select(col("user"), col("pane").start, col("temp").avg, col("temp").max, lit(1).count)


def _jvm_seconds() -> float:
    from pyflink.java_gateway import get_gateway

    pid = get_gateway().jvm.java.lang.ProcessHandle.current().pid()
    user, system = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def _seconds(job: Job, tables: Any, path: Path) -> float:
    """Return the seconds of all threads of the JVM for one job."""
    from pyflink.table import TableDescriptor

    began = _jvm_seconds()
    job(tables, path).execute_insert(TableDescriptor.for_connector("blackhole").build()).wait()
    return _jvm_seconds() - began


def _measured(job: Job, path: Path, tiny: Path, results: Path, rounds: int) -> dict[str, Any]:
    """Write the job's rows, and then time some rounds of it in the same JVM."""
    from pyflink.common import Configuration
    from pyflink.table import EnvironmentSettings, Schema, TableEnvironment

    settings = Configuration()
    for name, value in SETTINGS.items():
        settings.set_string(name, value)
    streaming = EnvironmentSettings.new_instance().in_streaming_mode().with_configuration(settings)
    tables, start_ups, totals = TableEnvironment.create(streaming.build()), [], []
    job(tables, path).execute_insert(_files(results, FORMATS[".csv"], Schema.new_builder().build())).wait()
    for _ in range(rounds):
        start_ups.append(_seconds(job, tables, tiny))
        totals.append(_seconds(job, tables, path))
    return {"totals": totals, "start_ups": start_ups}


def _readable(path: Path, folder: Path) -> Path:
    """Return a table that Flink can read. Its CSV has no header, and a space between date and time."""
    if path.suffix != ".csv":
        return path
    with path.open() as lines, (folder / path.name).open("w") as copy:
        next(lines)
        copy.writelines(line.replace("T", " ", 1) for line in lines)
    return folder / path.name


def sensors(path: Path, tiny: Path) -> dict[str, Any]:
    """Measure the README's job, and add its rows."""
    with TemporaryDirectory() as name:
        folder = Path(name)
        found = _measured(_stats, _readable(path, folder), _readable(tiny, folder), folder / "out", WARM_UPS + ROUNDS)
        lines = [line for file in folder.glob("out/part-*") for line in file.read_text().splitlines()]
    rows = [
        [sensor, datetime.fromisoformat(start).replace(tzinfo=UTC).timestamp(), float(mean), float(most), int(n)]
        for sensor, start, mean, most, n in csv.reader(lines)
    ]
    seconds = median(found["totals"][WARM_UPS:]) - median(found["start_ups"][WARM_UPS:])
    return found | {"seconds": seconds, "rows": rows}


def best_round(job: Job, folder: Path, tiny: Path, results: Path) -> dict[str, Any]:
    """Measure a job on event files. These take so long that the JVM is warm after the first time."""
    found = _measured(job, folder, tiny, results, rounds=3)
    return found | {"seconds": min(found["totals"]) - min(found["start_ups"])}


JOBS: dict[str, Callable[..., dict[str, Any]]] = {
    "sensors": sensors,
    "interval_join": partial(best_round, _interval_join),
    "sessions_many_keys": partial(best_round, _sessions),
}

if __name__ == "__main__":
    sys.stdout.write(json.dumps(JOBS[sys.argv[1]](*map(Path, sys.argv[2:]))) + "\n")
