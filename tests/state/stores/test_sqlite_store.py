import sqlite3
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from streamweave_lab import SqliteStore
from streamweave_lab.errors import StateError
from streamweave_lab.state import EncodedState
from streamweave_lab.testing.store_checks import example
from tests.messages import wording


def test_the_file_is_in_wal_mode_and_each_commit_is_synced(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "deep" / "kept.db")
    store.write(example("flights"))
    with closing(sqlite3.connect(store.path)) as db:
        assert db.execute("PRAGMA journal_mode").fetchone() == ("wal",)
    with store._reading() as own:
        assert own.execute("PRAGMA synchronous").fetchone() == (2,)
    store.close()


def test_other_tables_in_the_file_are_left_alone(tmp_path: Path) -> None:
    path = tmp_path / "shop.db"
    with closing(sqlite3.connect(path)) as db, db:
        db.execute("CREATE TABLE orders (id INTEGER)")
        db.execute("INSERT INTO orders VALUES (1)")
    store = SqliteStore(path, keep=1)
    ids = [store.write(example("flights")).id for _ in range(3)]
    store.close()
    with closing(sqlite3.connect(path)) as db:
        assert db.execute("SELECT * FROM orders").fetchall() == [(1,)]
    assert ids == [1, 2, 3]


def test_the_error_about_a_newer_format_says_what_to_install(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    store.write(example("flights"))
    store.close()
    with closing(sqlite3.connect(store.path)) as db, db:
        db.execute("UPDATE streamweave_about SET value = '2' WHERE key = 'format_version'")
        db.execute("UPDATE streamweave_about SET value = '0.9.1' WHERE key = 'written_by'")
    with pytest.raises(StateError, match=r"kept\.db has format 2, .*version 0\.9\.1 or newer"):
        store.latest("flights")


def test_a_file_that_is_not_a_database_is_named_in_the_error(tmp_path: Path) -> None:
    path = tmp_path / "kept.db"
    path.write_bytes(b"this is no database at all, but long enough to be taken for one" * 20)
    with pytest.raises(StateError, match=wording("kept.db is not a database to read")):
        SqliteStore(path).latest("flights")
    with pytest.raises(StateError, match=wording("kept.db is not a database to write")):
        SqliteStore(path).write(example("flights"))


def test_a_full_disk_raises_an_error_with_a_remedy_and_leaves_earlier_checkpoints(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    store.write(example("flights"))
    assert store._open is not None
    store._open.execute("PRAGMA max_page_count = 1")  # as many as there are
    large = replace(example("flights"), nodes={"all": EncodedState.of("x" * 100_000)})
    full = r"kept\.db cannot be written: database or disk is full; free space on its disk, or use a store on"
    with pytest.raises(StateError, match=full):
        store.write(large)
    assert [info.problems for info in store.list("flights")] == [()]


@pytest.mark.parametrize("part", [0.3, 0.5, 0.7, 0.9])
def test_a_damaged_file_never_gives_a_wrong_checkpoint(tmp_path: Path, part: float) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    written = {info.id: epoch for epoch in range(3) for info in [store.write(example("flights", epoch))]}
    store.close()
    data = bytearray(store.path.read_bytes())
    begin = int(len(data) * part)
    data[begin : begin + 64] = bytes(64)
    store.path.write_bytes(data)
    try:
        latest = store.latest("flights")
    except StateError as error:
        assert "kept.db" in str(error)  # noqa: PT017 - either is right, according to what was hit
    else:
        assert latest is not None
        assert latest.nodes == example("flights", written[latest.id]).nodes
    store.close()


def test_the_file_stops_growing_once_old_checkpoints_are_pruned(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db", keep=2)
    sizes = []
    for epoch in range(16):
        store.write(example("flights", epoch))
        store.close()
        sizes.append(store.path.stat().st_size)
    assert sizes[-1] == sizes[8]


def test_the_next_id_is_read_inside_the_write_transaction(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    store.write(example("flights"))
    with (
        store._writing("written"),
        closing(sqlite3.connect(store.path, timeout=0)) as other,
        pytest.raises(sqlite3.OperationalError, match="locked"),
    ):
        other.execute("BEGIN IMMEDIATE")
    store.close()


def test_a_checkpoint_that_cannot_be_read_now_is_not_replaced_by_an_older_one(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    ids = [store.write(example("flights", epoch)).id for epoch in range(2)]
    deny = {"streamweave_states"}
    store._connection().set_authorizer(
        lambda _action, table, *_: sqlite3.SQLITE_DENY if table in deny else sqlite3.SQLITE_OK
    )
    with pytest.raises(StateError, match=wording("kept.db must not be read")):
        store.latest("flights")
    deny.clear()
    latest = store.latest("flights")
    assert latest is not None
    assert (latest.id, latest.passed_over) == (ids[1], ())
    store.close()


def test_a_write_does_not_read_the_manifests_of_other_graphs_again(tmp_path: Path) -> None:
    store = SqliteStore(tmp_path / "kept.db")
    for number in range(20):
        store.write(example(f"other-{number}"))
    store.write(example("flights"))
    asked: list[str] = []
    assert store._open is not None
    store._open.set_trace_callback(asked.append)
    store.write(example("flights"))
    assert [query for query in asked if "manifest" in query and query.startswith("SELECT")] == []
    store.close()
