"""Large state waits in a temporary file, and nobody can tell."""

import copy
import os
import pickle
import shutil
import tempfile
from dataclasses import replace
from io import FileIO
from itertools import combinations
from types import SimpleNamespace
from weakref import WeakSet

import pytest

import streamweave_lab as sw
from streamweave_lab.state import spool
from streamweave_lab.state.codec.codec import encode
from streamweave_lab.state.codec.deltas import DeltaFrame, TableMark, with_tables
from streamweave_lab.state.pieces import Pieces
from streamweave_lab.state.store import Checkpoint, EncodedState


class FillingUp(FileIO):
    def write(self, data):
        if self.tell() > 12:
            raise OSError("no space left")
        return super().write(data[:7])


@pytest.mark.parametrize(("disk", "in_memory"), [("fine", 4), ("gone", 40), ("nearly full", 40), ("filling up", 26)])
def test_a_spool_gives_back_its_bytes_whatever_the_disk_does(monkeypatch, tmp_path, disk, in_memory):
    monkeypatch.setattr(spool, "IN_MEMORY_BYTES", 10)
    if disk == "gone":
        monkeypatch.setattr(spool, "_folder", lambda: tmp_path / "gone")
    elif disk == "nearly full":
        monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=1000))
    elif disk == "filling up":
        monkeypatch.setattr(tempfile, "TemporaryFile", lambda **_: FillingUp(tmp_path / "file", "w+"))
    data, kept = bytes(range(40)), spool.Spool()
    whole = spool.SpoolSpan(kept, 0, 40)
    for start in range(0, 40, 4):
        kept.write(data[start : start + 4])
        assert bytes(whole[:2]) == data[:2]
    assert len(kept._rest) == in_memory
    assert all(bytes(whole[start:end]) == data[start:end] for start, end in combinations(range(42), 2))


def test_a_large_state_from_a_store_is_like_any_other_and_outlives_the_store(tmp_path):
    store, piece = sw.FolderStore(tmp_path / "store"), b"x" * 2 * spool.IN_MEMORY_BYTES
    store.write(Checkpoint("g", 1, 5.0, {"n": EncodedState(1, "tables", b"end", Pieces().followed_by([piece]))}))
    read, again = (store.latest("g").nodes["n"] for _ in range(2))
    shutil.rmtree(tmp_path / "store")
    plain = EncodedState(1, "tables", piece + b"end")
    assert type(read.data) is bytes
    assert plain == read == again == plain == copy.deepcopy(read)
    assert hash(read) == hash(plain)
    assert pickle.dumps(read).count(b"Spool") == 0
    assert replace(read, version=2) == replace(plain, version=2) != read


def test_decoded_tables_share_their_texts_and_keep_values_apart_that_are_only_equal():
    tables = [
        {"one": ({"id": "one", "is": ["paid"]},), "two": ({"id": "two", "is": ["paid"]},)},
        {"one": 0.0, "two": -0.0},
        {"two": 1.0, "one": 1.0, 1: 1, 2.0: True},
    ]
    frames = [DeltaFrame("append", n, encode([[*table], [*table.values()]])) for n, table in enumerate(tables)]
    read = with_tables([TableMark(n, "dict") for n in range(3)], frames)
    assert repr(read) == repr(tables)
    (one,), (two,) = read[0].values()
    assert one["id"] is next(iter(read[0])) is next(iter(read[1]))
    assert one["is"] is not two["is"]
    assert one["is"][0] is two["is"][0]


def large_spool():
    kept = spool.Spool()
    kept.write(b"ab" * spool.IN_MEMORY_BYTES)
    return kept


@pytest.mark.skipif(not hasattr(os, "fork"), reason="nothing forks here")
def test_reading_does_not_move_the_position_that_forked_processes_share():
    kept = large_spool()
    assert kept.read(1, 3) == b"ba"
    assert kept._file.tell() == kept.size


def test_spools_open_few_files_and_give_them_back(monkeypatch):
    monkeypatch.setattr(spool, "_MOST_FILES", 1)
    monkeypatch.setattr(spool, "_WITH_FILES", WeakSet())
    first, second = large_spool(), large_spool()
    assert second._file is None
    assert second.read(1, 3) == first.read(1, 3)
    del first
    assert large_spool()._file is not None
