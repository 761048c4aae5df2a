"""Lets an earlier version suspend the graphs of `folders`. `write_stored` calls this. To add it to a stored version:

PYTHONPATH=$PWD:$here $here/.venv/bin/python -m tests.promises.write_folders VERSION
"""

from __future__ import annotations

import asyncio
import gzip
import json
import os
import shutil
import subprocess
import sys
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import openpyxl
import pyarrow as pa
from pyarrow import parquet

from streamweave_lab.testing.loop import run_virtual
from tests.promises.folders import FILES, FOLDERS, LEFTOVER, ROWS_IN_A_FILE, graph, positions, run_until
from tests.promises.stored import STORED
from tests.promises.write_jobs import as_earlier_host, pack, quiet

REFUSED = (1, 6, 17)
"""The rows that are faulty, in the formats that can refuse one."""


def file(folder: str, name: str) -> Path:
    path = Path("in", folder, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def lines(numbers: range, line: str, faulty: str | None = None) -> str:
    return "".join((faulty if faulty and each in REFUSED else line).format(each) + "\n" for each in numbers)


def rows(numbers: range, faulty: tuple[int, ...] = ()) -> list[dict[str, Any]]:
    return [{"tag": f"row-{each}", "value": "much" if each in faulty else each + 0.5, "note": "é"} for each in numbers]


def write_formats(stem: str, numbers: range) -> None:
    for folder in ("lines", "lines-and-leftovers"):
        file(folder, f"{stem}.txt").write_text(lines(numbers, "row-{} é"))
    file("json-lines", f"{stem}.jsonl").write_text(lines(numbers, '{{"tag": "row-{}"}}\n', '{{"tag": row-{}'))
    table = lines(numbers, 'row-{0},{0}.5,"é,\n\n""{0}"""', "row-{},1.5,too,many\n,,\n")
    file("csv", f"{stem}.csv").write_text("tag,value,note\n" + table)
    table = lines(numbers, 'row-{0},{0}.5,"é\n{0}"', 'row-{},much,"é\né"')
    file("csv-typed", f"{stem}.csv").write_text("Report\n\ntag,value,note\n" + table)
    table = "tag;value;note\r\n" + lines(numbers, 'row-{0};{0},5;"é\r\n{0}"\r', "row-{};1,5;too;many\r")
    file("csv-packed", f"{stem}.csv.gz").write_bytes(gzip.compress(table.encode("cp1252"), mtime=0))
    file("syslog", f"{stem}.log").write_text(lines(numbers, "Mar  5 13:00:00 web app[7]: row-{}", "row-{}"))
    columns = pa.Table.from_pylist(rows(numbers))
    parquet.write_table(columns, file("parquet", f"part={stem}/0.parquet"), row_group_size=3)
    with pa.ipc.new_file(file("arrow", f"{stem}.arrow"), columns.schema) as writer:
        writer.write_table(columns, max_chunksize=3)
    book = openpyxl.Workbook()
    for each in (["Report"], [], ["tag", "value", "note"]):
        book.active.append(each)
    for row in rows(numbers, REFUSED):
        book.active.append([*row.values()])
        book.active.append([])
    book.save(file("xlsx", f"{stem}.xlsx"))
    file("json-array", f"{stem}.json").write_text(json.dumps(rows(numbers, REFUSED)))
    file("json-array-and-leftovers", f"{stem}.json").write_text(json.dumps(rows(numbers)))


def write_inputs() -> None:
    for index in range(FILES):
        write_formats("abcde"[index], range(index * ROWS_IN_A_FILE, (index + 1) * ROWS_IN_A_FILE))
    for index, name in enumerate(("_committed_42", "b.tmp", "c.inprogress", "x.tmp")):
        numbers = range(LEFTOVER + index * ROWS_IN_A_FILE, LEFTOVER + index * ROWS_IN_A_FILE + 3)
        file("lines-and-leftovers", name).write_text(lines(numbers, "row-{}"))
        file("json-array-and-leftovers", name).write_text(json.dumps(rows(numbers)))
    for path in Path("in").rglob("*"):  # sources compare these times, and the archive keeps whole seconds
        os.utime(path, (1e9, 1e9))


def leave() -> None:
    """Suspend each graph at its cuts, and note how many rows its sources have sent."""
    runs = {where: run_virtual(run_until(where, graph(where, turn=0, beyond=0), quiet)) for where in FOLDERS}
    runs["workers"] = asyncio.run(run_until("workers", graph("workers", turn=0, beyond=0), quiet))
    Path("positions.json").write_text(json.dumps({where: positions(run) for where, run in runs.items()}))


def write_folders(target: Path) -> None:
    """Pack the folders, the store, and `positions.json`."""
    with TemporaryDirectory() as name, as_earlier_host() as environment:
        with chdir(name):
            write_inputs()
            subprocess.run([sys.executable, "-m", __spec__.name], env=environment, check=True)
        with TemporaryDirectory() as other:  # the saved errors of refused rows name the first temporary folder
            pack(shutil.copytree(name, Path(other, "left"), ignore=shutil.ignore_patterns("*-record")), target)


if __name__ == "__main__":
    if sys.argv[1:]:
        write_folders(STORED / sys.argv[1] / "folders.tar.xz")
    else:
        leave()
