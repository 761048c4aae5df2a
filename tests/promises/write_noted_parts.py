"""Writes `stored/VERSION/noted_parts.tar.xz`: numbered files from shards, with the notes that prove whose they are.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_noted_parts VERSION`.
"""

import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile
from tests.promises.stored import STORED


def write(folder, numbers, **mode):
    rows = sw.Replay("numbers", [{"n": n} for n in numbers])
    rows = rows >> sw.Reduce("newest", lambda _, row: row, initial=None, key="n")
    table = CSVFile("table", Path(folder, "rows.csv"), max_rows=2, **mode)
    lines = JSONLinesFile("lines", Path(folder, "rows.jsonl"), max_bytes=20, **mode)
    sw.Graph("parts", rows >> table, rows >> lines).run_to_end(shards=2)


if __name__ == "__main__":
    with TemporaryDirectory() as folder:
        write(folder, range(9))
        (STORED / sys.argv[1]).mkdir(exist_ok=True)
        shutil.make_archive(str(STORED / sys.argv[1] / "noted_parts"), "xztar", folder, owner="root", group="root")
