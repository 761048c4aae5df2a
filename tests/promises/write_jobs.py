"""Lets an earlier version leave the graph of `job` half-way, in its `TYPICAL` cases. `write_stored` calls this.

The sources advance in stages, so that each case is left at a known place:

| stage | then |
|---|---|
| 0 | checkpoints, until the items have passed all shards and are written |
| 1 | a suspend; or a checkpoint, which leaves unread blocks between shards, and rows in the state of their sinks |
| 2 | the kill. On one loop, the files and tables have rows that the checkpoint lacks |

"killed-before-writing" is killed in stage 1, between the shards' commits and the writing of their rows.
"""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import signal
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from contextlib import chdir, contextmanager
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event
from typing import Any
from unittest.mock import patch

import psutil

import streamweave_lab as sw
from tests.postgres import Server
from tests.promises.job import SHARDS, TYPICAL, complete, job, open_store
from tests.promises.job_files import outputs, write_inputs
from tests.promises.postgres_dump import dump
from tests.promises.stored import FOLDER_MARK, STORED

STAGE, HANG = Path("../stage"), Path("../hang")
"""Files by which this process steers its workers."""
READINGS, RECORDS = (45, 76, 110), (4, 15, 23)
"""How far the Replay, and each part of a folder, has come at the end of each stage."""


def steered(kind: Any) -> type:
    """Return a subclass with the same name and state that obeys `STAGE` or `HANG`."""

    def poll(self: Any, limit: int) -> Any:
        left = (READINGS if kind is sw.Replay else RECORDS)[STAGE.stat().st_size] - self.position
        return kind.poll(self, min(limit, left)) if left else sw.Wait(0.1)

    def after_commit(self: Any, state: Any) -> None:
        if HANG.exists():  # this node comes before the sinks
            Event().wait()

    hooks = {"poll": poll} if issubclass(kind, sw.Source) else {"after_commit": after_commit}
    return type(kind.__name__, (kind,), hooks)


async def quiet(run: Any) -> None:
    """Return when no item has moved for three seconds."""
    before = None
    while before != (before := [(node.items_in, node.items_out) for node in run.status().nodes]):  # noqa: ASYNC110
        await asyncio.sleep(3)
    assert not run.settled, run.failure


async def checkpoint(run: Any) -> None:
    await quiet(run)
    assert (await run.checkpoint()).committed


async def leave(where: str, store: str, end: str, url: str) -> None:
    """Run the job half-way in the working directory; then suspend it, or kill this process and its workers."""
    await asyncio.to_thread(STAGE.touch)
    workers = {"workers": SHARDS, "shards": SHARDS} if where == "workers" else {}
    run = job(url, steered).start(store=open_store(store, url), checkpoint_every=1e6, record=False, **workers)
    if workers:
        await run.started()
    for _ in range(3 if workers else 1):
        await checkpoint(run)
    os.truncate(STAGE, 1)
    await quiet(run)
    if end == "suspended":
        assert (await run.suspend()).committed
        return
    if workers:
        await checkpoint(run)  # brings the new items to the shards of their keys
        await quiet(run)
    if end == "killed-before-writing":
        await asyncio.to_thread(HANG.touch)
    committed = asyncio.ensure_future(run.checkpoint())
    if end == "killed":
        assert (await committed).committed
        os.truncate(STAGE, 2)
    await quiet(run)
    for process in (*psutil.Process().children(recursive=True), psutil.Process()):
        process.kill()


async def uninterrupted(url: str) -> dict[str, Any]:
    run = job(url).start()
    await complete(run)
    return outputs(run, url)


def pack(folder: Path, target: Path, *, may_name_itself: bool = False) -> None:
    """Pack all files but locks, with their times. Check that none names a folder of this machine."""
    places = [sys.prefix, Path(__file__).parents[2], Path(sw.__file__).parents[1]]
    with tarfile.open(target, "w:xz") as packed:
        for path in sorted(folder.rglob("*")):
            if path.is_file() and ".held" not in path.name and path.suffix != ".db-shm":
                content, about = path.read_bytes(), tarfile.TarInfo(str(path.relative_to(folder)))
                if path.suffix == ".streamweave":
                    content = content.replace(os.fsencode(folder / about.name.partition("/")[0]), FOLDER_MARK)
                for place in places if may_name_itself else [folder, *places]:
                    assert os.fsencode(place) not in content, f"{path} names {place}"
                about.size, about.mtime = len(content), int(path.stat().st_mtime)
                packed.addfile(about, BytesIO(content))


@contextmanager
def packing(version: str, name: str) -> Iterator[None]:
    """Work in an empty folder, and store what is left there for `unpack`."""
    with TemporaryDirectory() as top, patch("socket.gethostname", lambda: "earlier-host"):
        Path(top, "run").mkdir()
        with chdir(Path(top, "run")):
            yield
        (STORED / version).mkdir(exist_ok=True)
        pack(Path(top), STORED / version / f"{name}.tar.xz")


@contextmanager
def as_earlier_host() -> Iterator[dict[str, str]]:
    """Yield an environment in which processes do not know the name of this machine."""
    with TemporaryDirectory() as name:
        Path(name, "sitecustomize.py").write_text("import socket\nsocket.gethostname = lambda: 'earlier-host'\n")
        yield os.environ | {"PYTHONPATH": name + os.pathsep + os.environ["PYTHONPATH"]}


def write_jobs(target: Path) -> None:
    """Pack a folder for each case, with its database as `postgres.sql`, and `results.json` of an uninterrupted run."""
    with TemporaryDirectory() as name, Server() as server, as_earlier_host() as environment:
        top = Path(name)
        (top / "cases").mkdir()
        with chdir(top):
            write_inputs()
            for file in top.glob("in/*/*"):  # sources compare these times, and the archive keeps whole seconds
                os.utime(file, (1e9, 1e9))
            for case in TYPICAL:
                for part in ("in", "out"):
                    shutil.copytree(part, Path("cases", "-".join(case), part))
            Path("cases/results.json").write_text(json.dumps(asyncio.run(uninterrupted(server.new_schema()))))
        for case in TYPICAL:
            with chdir(top / "cases" / "-".join(case)):
                url = server.new_schema()
                ended = subprocess.run([sys.executable, "-m", __spec__.name, *case, url], env=environment, check=False)
                assert ended.returncode == (0 if case[2] == "suspended" else -signal.SIGKILL), case
                Path("postgres.sql").write_text(dump(url), encoding="utf-8")
                STAGE.unlink()
                HANG.unlink(missing_ok=True)
        pack(top / "cases", target, may_name_itself=True)  # on workers, the state of a source has absolute paths


if __name__ == "__main__":
    asyncio.run(leave(*sys.argv[1:]))
