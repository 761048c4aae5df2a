"""The job of `table_jobs` on Pathway. Run this file with any interpreter that has Pathway; it needs nothing else.

It prints the rows and the processor time as JSON.
"""

from __future__ import annotations

import json
import os
import sys
from datetime import timedelta
from time import process_time
from typing import Any


def sensors(path: str) -> dict[str, Any]:
    """Run the job once, on one worker."""
    for name in [name for name in os.environ if name.startswith("PATHWAY_")]:
        del os.environ[name]
    import pathway as pw

    # Pathway sends telemetry only if it has a licence key or a server for it.
    pw.set_license_key(None)
    pw.set_monitoring_config(server_endpoint=None)

    began, rows = process_time(), []
    schema = pw.schema_from_types(at=str, sensor=str, temp=float | None)
    table = pw.io.csv.read(path, schema=schema, mode="static").filter(pw.this.temp.is_not_none())
    table = table.select(pw.this.sensor, at=pw.this.at.dt.strptime("%Y-%m-%dT%H:%M:%S"), temp=pw.unwrap(pw.this.temp))
    table = table.filter(pw.this.temp > -50)
    windows = table.windowby(table.at, window=pw.temporal.tumbling(timedelta(minutes=5)), instance=table.sensor)
    stats = windows.reduce(
        sensor=pw.this._pw_instance,
        start=pw.this._pw_window_start.dt.timestamp("s"),
        mean=pw.reducers.avg(pw.this.temp),
        max=pw.reducers.max(pw.this.temp),
        n=pw.reducers.count(),
    )

    def note(key: Any, row: dict[str, Any], time: int, is_addition: bool) -> None:
        (rows.append if is_addition else rows.remove)(list(row.values()))

    pw.io.subscribe(stats, note)
    pw.run(monitoring_level=pw.MonitoringLevel.NONE, default_logging=False)
    return {"seconds": process_time() - began, "rows": rows}


if __name__ == "__main__":
    sys.stdout.write(json.dumps(sensors(sys.argv[1])) + "\n")
