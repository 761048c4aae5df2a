"""Writes `stored/VERSION/FILE`: Delta tables with staged rows and staged changes, or a source in the middle of one.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_lakes VERSION FILE`.
FILE is `staged.tar.xz` or `delta.tar.xz`.
"""

import asyncio
import shutil
import sys
from contextlib import chdir, closing
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

import pyarrow as pa
from deltalake import write_deltalake

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.testing.loop import run_virtual
from tests.promises.stored import STORED

SALES = [{"n": n, "day": "ab"[n % 2]} for n in range(40)]
ORDERS = [{"id": n * 3 % 7, "price": n, "gone": n % 5 == 4} for n in range(40)]
PUBLISHED, IN_A_CHUNK, SAVED = 10, 28, 30
"""So many rows are in the tables; also in the chunks; also in the tails of the last checkpoint."""
READ, FIRST_VERSION = 5, 9
"""So many rows the source has sent, and so many has the version with which it began."""


def with_relative_places():
    """Keep the absolute paths of the tables out of the checkpoints, so that these fit any folder."""
    return patch.object(c.DeltaTable, "_table_name", lambda sink: sink.path)


def writing(end=None):
    """Return a graph that appends to the table `sales`, and merges into `orders`. It takes row n at second n."""
    changes = sw.Replay("log", ORDERS[:end], every=1) >> sw.Table("now", "id", delete="gone")
    return sw.Graph(
        "writing",
        sw.Replay("rows", SALES[:end], every=1) >> c.DeltaTable("sales", "sales", partition_by="day"),
        changes >> c.DeltaTable("orders", "orders"),
    )


def reading(*, follow=False):
    return sw.Graph("reading", c.Delta("rows", "sales", follow=follow) >> sw.Collect("out"))


def append(start, end):
    write_deltalake("sales", pa.Table.from_pylist(SALES[start:end]), mode="append")


async def stage_rows(store):
    with with_relative_places():
        run = writing().start(store=store, record=False)
        await asyncio.sleep(PUBLISHED - 0.5)
        await run.suspend()
        run = writing().start(store=store, record=False, resume=True, checkpoint_every=1e9)
        await asyncio.sleep(IN_A_CHUNK - PUBLISHED - 0.5)
        with patch("streamweave_lab.connectors.files.write.staged.stage.TAIL_BYTES", 0):
            await run.checkpoint()
        await asyncio.sleep(SAVED - IN_A_CHUNK)
        await run.checkpoint()
        await run.stop()


async def read_rows(store):
    append(0, 3)
    append(3, FIRST_VERSION)
    # The state names the file that first had its columns, by its absolute path.
    with patch("streamweave_lab.connectors.lakes.delta_reader.Path", lambda file: Path(file).relative_to(Path.cwd())):
        run = reading().start(store=store, record=False)
        await run.pause()
        while (left := READ - run.status().node("rows").items_out["out"]) > 0:  # not a wait: it steps the run
            await run.step(left, timeout=1000)
        await run.suspend()
    append(FIRST_VERSION, len(SALES))


if __name__ == "__main__":
    version, file = sys.argv[1:]
    with TemporaryDirectory() as folder, chdir(folder):
        with closing(sw.FolderStore("state")) as kept:
            run_virtual({"staged.tar.xz": stage_rows, "delta.tar.xz": read_rows}[file](kept))
        for log in Path().glob("*/_delta_log/*.json"):  # the first commit has the absolute path of its table
            log.write_bytes(log.read_bytes().replace(bytes(Path.cwd()), b""))
        assert not any(bytes(Path.cwd()) in each.read_bytes() for each in Path().rglob("*") if each.is_file())
        (STORED / version).mkdir(exist_ok=True)
        shutil.make_archive(str(STORED / version / file.partition(".")[0]), "xztar", owner="root", group="root")
