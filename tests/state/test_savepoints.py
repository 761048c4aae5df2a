"""Savepoints in a store: names, writing, reading, listing and deleting."""

import sqlite3
from contextlib import closing
from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.state.codec import deltas
from streamweave_lab.state.savepoints import (
    delete_savepoint,
    list_savepoints,
    read_savepoint,
    shards_of,
    stored_name,
    write_of_workers,
    write_savepoint,
)
from streamweave_lab.state.store import Checkpoint, EncodedState


class OfUser:
    """A store with only the methods of the protocol."""

    def __init__(self, path):
        inner = sw.FolderStore(path, keep=2)
        for name in ("write", "latest", "read", "list", "verify", "prune", "hold", "close"):
            setattr(self, name, getattr(inner, name))


@pytest.fixture(params=["sqlite", "folder", "of a user"])
def store(request, tmp_path):
    kinds = {"sqlite": lambda path: sw.SqliteStore(path, 2), "folder": lambda path: sw.FolderStore(path, 2)}
    with closing(kinds.get(request.param, OfUser)(tmp_path / "state")) as made:
        yield made


def checkpoint(value, graph="g"):
    return Checkpoint(graph, 3, 100.0, {"n": EncodedState.of(value)}, {"source": 7})


def test_a_savepoint_outlives_all_checkpoints_and_is_not_one_of_them(store):
    write_savepoint(store, "before-1.5", checkpoint("old"))
    assert store.latest("g") is None
    for _ in range(3):
        store.write(checkpoint("new"))
    store.prune("g", 1)
    found = read_savepoint(store, "g", "before-1.5")
    assert replace(found, id=0) == checkpoint("old")
    assert getattr(store, "graphs", lambda: ("g",))() == ("g",)


def test_savepoints_are_listed_newest_first_and_a_deleted_name_can_be_used_again(store):
    for name, graph in [("b", "g"), ("a", "g"), ("b", "g2")]:
        write_savepoint(store, name, checkpoint(name, graph))
    assert [each.name for each in list_savepoints(store, "g")] == ["a", "b"]
    with pytest.raises(StateError, match="has a savepoint 'b' already; choose another name, or delete"):
        write_savepoint(store, "b", checkpoint("other"))
    delete_savepoint(store, "g", "b")
    for verb in (read_savepoint, delete_savepoint):
        with pytest.raises(StateError, match=r"g has no savepoint 'b' in .*; there are: 'a'"):
            verb(store, "g", "b")
    write_savepoint(store, "b", checkpoint("again"))
    assert [read_savepoint(store, graph, "b").nodes["n"].value() for graph in ("g", "g2")] == ["again", "b"]


@pytest.mark.parametrize("name", ["", "12", 12, None, "a b", "a/1", "a@b", "-x", "x" * 65, "ä", "True", "a\n"])
def test_a_bad_name_is_refused_with_a_good_one(tmp_path, name):
    with pytest.raises(StateError, match="'before-"):
        write_savepoint(sw.FolderStore(tmp_path), name, checkpoint(1))
    assert not any(tmp_path.iterdir())


def test_state_in_tables_is_saved_in_the_encoding_that_every_release_reads(tmp_path):
    store, state = sw.FolderStore(tmp_path), EncodedState(4, deltas.ENCODING, deltas.last_frame({"a": 1}))
    write_savepoint(store, "s", replace(checkpoint(0), nodes={"n": state}))
    assert read_savepoint(store, "g", "s").nodes["n"] == EncodedState.of({"a": 1}, 4)


def test_a_damaged_savepoint_is_listed_as_such_is_not_read_and_can_be_deleted(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "s.db")) as store:
        write_savepoint(store, "s", checkpoint("old"))
        with closing(sqlite3.connect(store.path)) as db, db:
            db.execute("UPDATE streamweave_states SET data = x'00'")
        assert list_savepoints(store, "g")[0].problems
        with pytest.raises(StateError, match=r"savepoint 's' of g is damaged: .*node 'n'"):
            read_savepoint(store, "g", "s")
        delete_savepoint(store, "g", "s")
        assert list_savepoints(store, "g") == ()


def test_a_savepoint_of_workers_is_listed_and_deleted_as_one(tmp_path):
    with closing(sw.SqliteStore(tmp_path / "s.db")) as store:
        parts = {shard: checkpoint(shard, f"g.shard-{shard}") for shard in (0, 2)}
        with store.transaction() as db:
            saved = write_of_workers(store, db, "s", checkpoint("layout"), parts, 4)
        assert list_savepoints(store, "g") == (saved,)
        assert shards_of(read_savepoint(store, "g", "s")) == saved.shards == 4
        assert store.latest(stored_name("g", "s", 2)).nodes["n"].value() == 2
        delete_savepoint(store, "g", "s")
        assert store._stored_names() == ()
