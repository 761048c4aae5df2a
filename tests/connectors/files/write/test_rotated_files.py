"""The file of a JSONLinesFile is renamed, copied, emptied, compressed or deleted: every line is in one file, once."""

from __future__ import annotations

import errno
import gzip
import json
import os
import shutil
from collections.abc import Iterable
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.connectors.files.write.growing_file import check_free
from tests.connectors.driven import DrivenSink
from tests.examples import examples
from tests.messages import wording

NUMBERS = count()


class Disk(DrivenSink):
    """A folder with the file of a sink in a run, and what other programs do to it."""

    def __init__(self, folder: Path, **arguments: Any) -> None:
        self.folder = folder / str(next(NUMBERS))
        self.folder.mkdir()
        self.path = self.folder / "rows.jsonl"
        self.arguments = arguments
        self.begin()

    def sink(self) -> Any:
        return JSONLinesFile("rows", self.path, **self.arguments)

    def write(self, numbers: Iterable[int]) -> None:
        self.drive.batch([{"n": n} for n in numbers])

    def close(self) -> None:
        """End the run, if the test was broken off."""
        self.drive.node.closed()

    def crash(self) -> None:
        """The process ends, and leaves its lines where they are."""
        self.drive.node.closed()

    def rotate(self, how: str) -> Path:
        """What logrotate does, with `create`, `nocreate`, `copytruncate` or `compress`."""
        target = self.folder / f"rows.jsonl.{next(NUMBERS)}"
        if how == "copytruncate":
            shutil.copy(self.path, target)
            self.path.write_bytes(b"")
            return target
        self.path.rename(target)
        if how == "create":
            self.path.touch()
        if how == "compress":
            self.path.touch()
            self.drive.node.reopen()
            self.drive.sleep(0.0)  # as SIGHUP does, before it is compressed
            Path(f"{target}.gz").write_bytes(gzip.compress(target.read_bytes()))
            target.unlink()
            return Path(f"{target}.gz")
        return target

    def lines(self) -> list[int]:
        """The numbers in all files."""
        found: list[int] = []
        for path in self.folder.glob("[!.]*"):
            data = gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()
            assert b"\0" not in data
            found += [json.loads(line)["n"] for line in data.decode().splitlines()]
        return sorted(found)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("rotated")


ROTATIONS = ["create", "nocreate", "copytruncate", "compress"]


@pytest.mark.parametrize("how", ROTATIONS)
@pytest.mark.parametrize("dies", [False, True])
def test_after_a_rotation_lines_go_to_a_new_file_and_none_is_lost_or_doubled(
    folder: Path, how: str, dies: bool
) -> None:
    disk = Disk(folder)
    disk.write(range(3))
    state = disk.checkpoint()
    disk.write(range(3, 6))
    old = disk.rotate(how)
    disk.checkpoint()  # in which it is found out, and which is not completed
    disk.write(range(6, 9))
    assert disk.path.read_text() == '{"n":6}\n{"n":7}\n{"n":8}\n'
    [said] = disk.events
    assert str(disk.path) in said
    if dies:
        disk.crash()
        disk.begin(state)
        disk.write(range(3, 9))
    disk.drive.finish()
    assert disk.lines() == [*range(9)]
    assert old.exists()


@pytest.mark.parametrize("how", ["create", "nocreate", "copytruncate"])
def test_a_run_that_was_drained_resumes_after_a_rotation_and_says_what_it_found(folder: Path, how: str) -> None:
    disk = Disk(folder)
    disk.write(range(3))
    disk.drive.finish()
    state = disk.drive.node.snapshot()
    old = disk.rotate(how)
    disk.begin(state)
    disk.write(range(3, 5))
    disk.drive.finish()
    assert disk.path.read_text() == '{"n":3}\n{"n":4}\n'
    assert disk.lines() == [*range(5)]
    assert disk.events == [wording("the file of the lines was moved", path=disk.path, old=old)]


@pytest.mark.parametrize("died", [False, True])
def test_a_deleted_file_is_made_again(folder: Path, died: bool) -> None:
    disk = Disk(folder)
    disk.write([1])
    state = disk.checkpoint()
    if died:
        disk.crash()
    disk.path.unlink()
    if died:
        disk.begin(state)
    disk.write([2])
    assert disk.lines() == [2]
    assert "was deleted" in disk.events[0]
    disk.drive.finish()


def test_a_file_of_somebody_else_in_its_place_is_not_cut(folder: Path) -> None:
    disk = Disk(folder)
    disk.write(range(5))
    state = disk.checkpoint()
    disk.write(range(5, 9))
    disk.crash()
    disk.path.unlink()
    disk.path.write_text("a letter\nto somebody")
    disk.begin(state)
    disk.write([5])
    disk.drive.finish()
    assert disk.path.read_text() == 'a letter\nto somebody\n{"n":5}\n'


def test_lines_that_another_program_adds_stay(folder: Path) -> None:
    disk = Disk(folder)
    disk.write([0])
    state = disk.checkpoint()
    disk.write([1])
    with disk.path.open("a") as file:
        file.write('{"n":100}\n')
    disk.write([2])
    disk.crash()
    disk.begin(state)
    disk.write([1, 2])
    disk.drive.finish()
    assert disk.lines() == [0, 1, 2, 100]


@settings(max_examples=examples(30), deadline=None)
@given(data=st.data(), limit=st.sampled_from([None, None, 20, 45]))
def test_whatever_is_rotated_and_whenever_it_dies_every_line_is_there_once(
    folder: Path, data: st.DataObject, limit: int | None
) -> None:
    disk = Disk(folder, max_bytes=limit)
    with closing(disk):  # hypothesis breaks some examples off
        written, kept, before = 0, (None, 0), []
        acts = ["write", "write", "write", "checkpoint", "crash", "back", *ROTATIONS]
        for act in data.draw(st.lists(st.sampled_from(acts), max_size=14)):
            if act == "write":
                more = data.draw(st.integers(1, 5))
                disk.write(range(written, written + more))
                written += more
            elif act == "checkpoint":
                before.append(kept)
                kept = disk.checkpoint(), written
            elif act in ("crash", "back") and kept[0] is not None:
                disk.crash()
                if act == "back" and before and before[-1][1]:
                    kept = before.pop()  # the user names an older checkpoint
                state, written = kept
                disk.begin(state)
            elif act in ROTATIONS and disk.path.exists() and disk.path.stat().st_size and kept[1]:
                disk.rotate(act)
        disk.write([written])
        disk.drive.finish()
        assert disk.lines() == [*range(written + 1)]


@pytest.mark.parametrize("batch", [1, 4, 100])
@pytest.mark.parametrize("dies", [False, True])
def test_a_new_file_begins_when_one_has_its_size_however_the_lines_come(folder: Path, batch: int, dies: bool) -> None:
    disk = Disk(folder, max_bytes=30)
    disk.write(range(2))
    state = disk.checkpoint()
    for place in range(2, 10, batch):
        disk.write(range(place, min(10, place + batch)))
    if dies:
        disk.crash()
        disk.begin(state)
        disk.write(range(2, 10))
    disk.drive.finish()
    files = {path.name: path.read_text().count("\n") for path in disk.folder.glob("[!.]*")}
    assert files == {"rows-000001.jsonl": 3, "rows-000002.jsonl": 3, "rows-000003.jsonl": 3, "rows.jsonl": 1}
    assert disk.lines() == [*range(10)]


def test_a_new_file_begins_when_one_has_its_age(folder: Path) -> None:
    disk = Disk(folder, max_seconds=60)
    for number in range(5):
        disk.write([number])
        disk.drive.sleep(25)
    disk.drive.finish()
    assert [len(path.read_text().splitlines()) for path in sorted(disk.folder.glob("[!.]*"))] == [3, 2]


def test_a_disk_that_fails_at_the_end_leaves_no_rotated_file_open(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    disk = Disk(folder, max_bytes=1)
    disk.write(range(4))

    def fail(_: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="is not on the disk"):
        disk.close()
    for file in disk.folder.glob("rows*"):
        check_free(file, "another sink")  # an open file would still have its lock


def test_a_run_that_begins_anew_replaces_all_files_of_the_one_before(folder: Path) -> None:
    disk = Disk(folder, max_bytes=20, mode="replace")
    for _ in range(2):
        disk.write(range(9))
        disk.drive.finish()
        disk.begin()
    disk.drive.node.closed()
    assert disk.lines() == [*range(9)]


@pytest.mark.parametrize("place", ["archive/rows-2026-12-18.jsonl", "../old/rows.jsonl"])
def test_a_file_that_was_moved_to_a_folder_nearby_after_a_crash_is_found(folder: Path, place: str) -> None:
    disk = Disk(folder)
    disk.write(range(3))
    state = disk.checkpoint()
    disk.write(range(3, 5))
    disk.crash()
    moved = disk.folder / place
    moved.parent.mkdir()
    disk.path.rename(moved)
    disk.begin(state)
    disk.write(range(3, 7))
    disk.close()
    assert [json.loads(line)["n"] for file in (moved, disk.path) for line in file.read_text().splitlines()] == [
        *range(7)
    ]
