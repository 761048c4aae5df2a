"""Lets the code of an earlier version leave runs half-way, and packs what it leaves into `stored/VERSION/`.

    here=$PWD; mkdir ../earlier && git archive VERSION streamweave_lab | tar -xC ../earlier && cd ../earlier
    PYTHONPATH=$PWD:$here $here/.venv/bin/python -m tests.promises.write_stored VERSION

`results.json` beside it holds what uninterrupted runs of that version bring out, and `names.txt` where its classes and
functions were. `names.json`, `commands.json` and `routes.json` describe what programs could use. `jobs.tar.xz` has the
runs of `write_jobs`, for which `pg_dump` must be in the PATH, and `folders.tar.xz` those of `write_folders`.

Then run the other modules `write_*` of this folder in the same way, and set `NEWEST` in `stored.py`.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.promises import commands, names, routes
from tests.promises.stored import STORED, as_text
from tests.promises.stored_graphs import GRAPHS, write_inputs
from tests.promises.stored_history import write_history
from tests.promises.stored_names import stored_names
from tests.promises.stored_results import results
from tests.promises.write_folders import write_folders
from tests.promises.write_jobs import write_jobs

HALF_WAY, LATER = 75.5, 21.0
"""Seconds of the run's clock: until the checkpoint, and from there until the process is killed."""


async def leave(end: str, store: sw.SqliteStore | sw.FolderStore) -> None:
    """Run all graphs half-way in the folder of this process; then suspend them, or kill the process."""
    runs = [made(name, Path()).start(store=store) for name, made in GRAPHS.items()]
    await asyncio.sleep(HALF_WAY)
    if end == "suspended":
        await asyncio.gather(*(run.suspend() for run in runs))
        return
    await asyncio.gather(*(run.checkpoint() for run in runs))
    await asyncio.sleep(LATER)
    os.kill(os.getpid(), signal.SIGKILL)


def pack(folder: Path, target: Path) -> None:
    """All files of `folder` but locks, which name the machine; with a fixed date, so that nothing changes by itself."""
    with ZipFile(target, "w", ZIP_DEFLATED) as packed:
        for path in sorted(folder.rglob("*")):
            if path.is_file() and ".held" not in path.name and path.suffix != ".db-shm":
                about = ZipInfo(str(path.relative_to(folder)), (2026, 1, 1, 0, 0, 0))
                content = path.read_bytes()
                if path.suffix == ".streamweave":  # it has an absolute path; the tests resume as after a move
                    content = content.replace(os.fsencode(folder), b"/earlier")
                packed.writestr(about, content, ZIP_DEFLATED)


def main(version: str) -> None:
    """Write everything for `version`, whose code must be the one that is imported."""
    if Path(sw.__file__).parents[1] == Path(__file__).parents[2]:
        raise SystemExit("this is today's code; see the first lines of this file")
    target = STORED / version
    target.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory() as name:
        for end in ("killed", "suspended"):
            for kind in ("sqlite", "folder"):
                folder = Path(name) / end / kind
                folder.mkdir(parents=True)
                write_inputs(folder)
                ended = subprocess.run([sys.executable, "-m", __spec__.name, end, kind], cwd=folder, check=False)
                if ended.returncode != (-signal.SIGKILL if end == "killed" else 0):
                    raise SystemExit(f"the runs to be {end} ended with {ended.returncode}")
            pack(Path(name) / end, target / f"{end}.zip")
        whole = Path(name) / "whole"
        whole.mkdir()
        write_inputs(whole)
        found = {name: results(made(name, whole).run_to_end(), whole) for name, made in GRAPHS.items()}
        lines = (f"{json.dumps(name)}:{json.dumps(each, separators=(',', ':'))}" for name, each in found.items())
        (target / "results.json").write_text("{" + ",\n".join(lines) + "}\n")
    write_history(target / "history.jsonl")
    (target / "names.txt").write_text("".join(f"{name}\n" for name in stored_names(with_core=False)))
    (target / "names.json").write_text(as_text(names.shortened(names.describe(with_core=False))) + "\n")
    (target / "commands.json").write_text(as_text(commands.describe(commands.main())) + "\n")
    (target / "routes.json").write_text(as_text(routes.described()) + "\n")
    write_jobs(target / "jobs.tar.xz")
    write_folders(target / "folders.tar.xz")


if __name__ == "__main__":
    if len(sys.argv) == 3:
        store = sw.SqliteStore("state.db", keep=1) if sys.argv[2] == "sqlite" else sw.FolderStore("state", keep=1)
        run_virtual(leave(sys.argv[1], store))
    else:
        main(sys.argv[1])
