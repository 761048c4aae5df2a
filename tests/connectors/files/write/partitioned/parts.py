"""Sinks with partitions, their files, and what they wait for on the disk."""

import json
import os
from datetime import UTC, datetime

from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing import Drive

MARCH = datetime(2024, 3, 1, tzinfo=UTC).timestamp()
HOUR = 3600
DAY = 24 * HOUR


def by_k(path, **settings):
    return JSONLinesFile("out", path, partition_by="k", **settings)


def keyed(keys, first=0):
    """Return a row for each of the keys, with numbers from `first` on."""
    return [{"n": n, "k": key} for n, key in enumerate(keys, first)]


def on_day(drive, day, n):
    """Give a sink the row `n`, at the start of this day of March."""
    return drive.batch([{"n": n, "k": f"2024-03-0{day}"}], [MARCH + (day - 1) * DAY])


def written(folder):
    """Return the numbers in each file that a reader sees."""
    files = {file.relative_to(folder).as_posix(): file for file in folder.rglob("*") if file.is_file()}
    visible = {name: file for name, file in files.items() if ".commits/" not in name}
    return {name: [json.loads(line)["n"] for line in file.read_text().splitlines()] for name, file in visible.items()}


def hidden(folder, suffix):
    """Return the spools or the notes, by their numbers."""
    return {int(file.stem.partition("-")[2]): file for file in folder.rglob(f"*.{suffix}")}


def state_of(drive):
    return EncodedState.of(drive.node.snapshot()).value()


def checked(sink, state):
    """Take the first step of a run that resumes, which changes nothing."""
    drive = Drive(sink)
    driver = drive.node._driver
    driver.is_resumed, driver._mark = True, state  # outside a run, `restore` would take all steps
    driver.check()
    return drive


def resume(sink, state, *, keep=False):
    """Take the steps of a run that resumes. With `keep`, its source cannot go back."""
    drive = checked(sink, state)
    drive.node._driver.go_back(["queue"] if keep else [])
    return drive


def messages(drive):
    return [message for _, message, _ in drive.events]


def watch_syncs(monkeypatch, folder):
    """Return a list that gets the name of each synced folder, and names such as "1.spool" for hidden files."""
    synced = []

    def note(descriptor):
        status = os.fstat(descriptor)
        path = next(each for each in (folder, *folder.rglob("*")) if os.path.samestat(each.stat(), status))
        if path.suffix in (".spool", ".note"):
            synced.append(path.name.partition("-")[2])
        else:
            synced.append("." if path == folder else path.suffix or path.name)

    monkeypatch.setattr(os, "fsync", note)
    return synced
