"""All stores keep state in pieces: written once, read whole, verified, and deleted when nobody uses them."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import FolderStore, PostgresStore, SqliteStore
from streamweave_lab.errors import StateError
from streamweave_lab.state import Checkpoint, EncodedState, Info, Store
from streamweave_lab.state.manifest import write_manifest
from streamweave_lab.state.pieces import LostPiecesError, Pieces, cut_up, takes_pieces
from streamweave_lab.state.stores.piece_logs import stored_form
from streamweave_lab.testing import check_store, damages_of
from streamweave_lab.testing.store_checks import example
from tests.messages import mentions, wording
from tests.state.logs import Log, change, logs_of, stored

Make = Callable[..., Store]
KINDS = ["sqlite", "folder", "remote", "postgres"]


@pytest.fixture(params=KINDS)
def make(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Make]:
    """Opens the same place at each call."""
    places = {"sqlite": tmp_path / "kept.db", "folder": tmp_path / "kept", "remote": f"memory://{tmp_path}"}
    kind: Any = {"sqlite": SqliteStore, "postgres": PostgresStore}.get(request.param, FolderStore)
    place = places.get(request.param) or request.getfixturevalue("postgres")
    with ExitStack() as opened:
        yield lambda keep=10: opened.enter_context(closing(kind(place, keep)))


def ids(store: Store, graph: str = "g") -> list[int]:
    infos = store.list(graph)
    assert [info.problems for info in infos] == [()] * len(infos)
    return [info.id for info in infos]


def latest(store: Store) -> Checkpoint:
    found = store.latest("g")
    assert found is not None
    return found


# --- Writing and reading ---


class InPieces:
    """Gives a store most of one state as pieces, in a log that makes it keep no further checkpoint."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def __getattr__(self, name: str) -> Any:
        return getattr(self._store, name)

    def write(self, checkpoint: Checkpoint) -> Info:
        large = checkpoint.nodes["delays"]
        before = cut_up(b"").followed_by([large.data[:3], large.data[3:-9]])
        nodes = {**checkpoint.nodes, "delays": replace(large, data=large.data[-9:], _before=before)}
        return self._store.write(replace(checkpoint, nodes=nodes))


@pytest.mark.parametrize(
    "make", ["sqlite", *(pytest.param(kind, marks=pytest.mark.long) for kind in KINDS[1:])], indirect=True
)
def test_a_store_keeps_all_promises_for_state_in_pieces(make: Make) -> None:
    is_remote = getattr(make(), "base", "").startswith("memory")
    damages = {} if is_remote else dict([*damages_of(make()).items()][::3])
    make_store: Any = lambda: InPieces(make())  # noqa: E731 - it is a Store only through `__getattr__`
    check_store(make_store, damages)


def test_a_checkpoint_in_pieces_is_read_whole_and_can_be_written_to_any_store(make: Make, tmp_path: Path) -> None:
    store, log = make(), Log()
    first, early = log.write(store), log.whole
    log.write(store, 2)
    written = log.next()
    info = store.write(written)
    found = latest(make())
    assert found == replace(written, id=info.id, nodes={**written.nodes, "sums": log.whole})
    assert found.bytes == written.bytes == info.bytes == store.list("g")[0].bytes
    assert store.read("g", first[0]).nodes["sums"] == early
    assert len(stored(store)) == 5
    other = FolderStore(tmp_path / "other")
    other.write(found)
    assert latest(other) == found


def test_a_write_that_seemed_to_fail_can_be_repeated_with_more_pieces(make: Make) -> None:
    store, log = make(), Log()
    store.write(log.next())
    again = log.pieces.followed_by([b"more"])
    store.write(Checkpoint("g", 2, 0.0, {"sums": EncodedState(3, "tables", b"", again)}))
    assert latest(store).nodes["sums"].data == log.joined + b"more"
    assert len(ids(store)) == 2


@pytest.mark.parametrize("lost", [0, 2])
def test_a_write_is_refused_if_earlier_pieces_are_lost(make: Make, lost: int) -> None:
    store, log = make(), Log()
    written = log.write(store, 2)
    change(store, log, lost, None)
    with pytest.raises(LostPiecesError, match=wording("earlier pieces are lost")):
        log.write(store)
    assert [info.id for info in store.list("g")] == written[::-1]
    assert len(stored(store)) == 2


def test_a_failed_write_leaves_no_log(make: Make) -> None:
    store = make()
    with pytest.raises(StateError, match="JSON"):
        store.write(replace(Log().next(), config={"no JSON": object()}))
    assert (ids(store), stored(store)) == ([], {})


def test_a_manifest_does_not_grow_with_its_log_and_names_no_pieces_for_small_state() -> None:
    short, long = (Pieces(count=count, size=count) for count in (1000, 9999))
    texts = [write_manifest(example("g"), logs={"delays": [pieces]}) for pieces in (short, long)]
    assert len(texts[0]) == len(texts[1])
    assert b"pieces" not in write_manifest(example("g"), logs={})


def test_only_our_own_stores_are_given_pieces(make: Make, tmp_path: Path) -> None:
    class Named(SqliteStore):
        def __repr__(self) -> str:
            return "mine"

    def subclass(method: str) -> object:
        return type("Mine", (SqliteStore,), {method: lambda *_: None})(tmp_path / "a.db")

    assert takes_pieces(make())
    assert takes_pieces(Named(tmp_path / "a.db"))
    assert not any(map(takes_pieces, [None, InPieces(make()), *map(subclass, ["write", "write_in", "hold"])]))


# --- Damage ---


def test_a_damaged_piece_is_named_and_the_newest_checkpoint_without_it_is_used(make: Make) -> None:
    store, log = make(), Log()
    written, good = log.write(store, 2), log.whole
    written += log.write(store, 2)
    piece, another = (stored(store)[log.pieces.log, number] for number in (3, 2))
    for data in (None, b"", piece[:-1], piece[:-1] + b"?", another):
        change(store, log, 3, data)
        found = latest(store)
        assert (found.id, found.nodes["sums"], len(found.passed_over)) == (written[1], good, 2)
        assert mentions(found.passed_over[0], "piece 3 of sums")
        assert found.passed_over[0].endswith("is missing" if data is None else "does not match its checksum")
        assert [bool(info.problems) for info in store.list("g")] == [True, True, False, False]
        assert mentions(store.verify("g", written[2])[0], "piece 3 of sums")
        with pytest.raises(StateError, match=wording("piece 3 of sums")):
            store.read("g", written[3])


def test_a_piece_with_a_right_checksum_of_its_own_must_still_fit_the_manifest(make: Make) -> None:
    store, log = make(), Log()
    first, second = log.write(store, 2)
    ((_, other),) = stored_form.new_pieces(replace(log.pieces, new=(b"another",)))
    change(store, log, 2, other)
    assert mentions(store.verify("g", second)[0], "the pieces of sums have another sha256")
    assert latest(store).id == first


def test_a_shared_log_is_verified_once_and_never_by_a_write(make: Make, monkeypatch: pytest.MonkeyPatch) -> None:
    store, log, chained = make(4), Log(), stored_form.chained
    read: list[object] = []
    monkeypatch.setattr(stored_form, "chained", lambda *arguments: read.append(0) or chained(*arguments))
    log.write(store, 6)
    assert read == []
    calls: list[Callable[[], object]] = [lambda: store.list("g"), lambda: latest(store), lambda: store.prune("g", 4)]
    for call in calls:
        read.clear()
        call()
        assert len(read) == 7
    change(store, log, 2, b"")
    read.clear()
    with pytest.raises(StateError, match="no checkpoint is intact"):
        latest(store)
    assert len(read) == 2


# --- Pruning ---


def test_one_damaged_base_does_not_ruin_all_checkpoints(make: Make) -> None:
    store, old, new = make(2), Log(), Log()
    spare = old.write(store, 3)[-1]
    written = new.write(store, 5)
    assert ids(store) == [written[4], written[3], spare]
    assert store.prune("g", 1) == (written[3],)
    change(store, new, 0, b"")
    assert (latest(store).id, latest(store).nodes["sums"]) == (spare, old.whole)


def test_each_log_of_the_newest_checkpoint_has_a_checkpoint_without_it(make: Make) -> None:
    store = make(1)

    def write(a: Log, b: Log) -> int:
        return store.write(Checkpoint("g", 0, 0.0, {"a": a.next().nodes["sums"], "b": b.next().nodes["sums"]})).id

    a, later_a, b, later_b = Log(), Log(), Log(), Log()
    written = [write(*logs) for logs in [(a, b), (a, b), (later_a, b), (later_a, b), *[(later_a, later_b)] * 2]]
    assert ids(store) == [written[5], written[3], written[1]]


def test_a_log_is_deleted_with_the_last_checkpoint_that_uses_it(make: Make) -> None:
    store, other, logs = make(2), Log(".."), [Log(), Log(), Log()]
    other.write(store)
    for log in logs:
        log.write(make(2), 3)
    assert logs_of(store) == {log.pieces.log for log in (other, *logs[1:])}
    store.write(example("g"))
    assert len(store.prune("g", 1)) == 1
    assert logs_of(store) == {other.pieces.log}
    assert len(ids(store, "..")) == 1


# --- Folders ---


class Crash(BaseException):
    """Nothing changes the disk after it, as if the process had been killed."""


def test_a_crash_at_any_point_of_a_write_to_a_folder_leaves_whole_checkpoints_and_later_no_orphan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "fsync", lambda _: None)
    for point in count():
        store, logs, steps = FolderStore(tmp_path / f"{point}", keep=1), [Log(), Log(), Log()], count()
        for log in logs[:2]:
            log.write(store)

        def until_crash(real: Any, steps: Iterator[int] = steps, point: int = point) -> Any:
            def step(*arguments: Any, **options: Any) -> Any:
                if next(steps) >= point:
                    raise Crash
                return real(*arguments, **options)

            return step

        with monkeypatch.context() as crashing, suppress(Crash):
            for name in ("fsync", "mkdir", "rename", "replace", "unlink", "rmdir"):
                crashing.setattr(os, name, until_crash(getattr(os, name)))
            logs[2].write(store)
            break
        store, last = FolderStore(store.base, keep=1), Log()
        survivor = logs[ids(store)[0] - 1]
        assert latest(store).nodes["sums"] == survivor.whole
        with store.hold("g") as lease:
            lease.write(last.next())
        assert logs_of(store) == {survivor.pieces.log, last.pieces.log}
    assert point > 15


def test_a_reader_of_a_folder_survives_the_deletion_of_the_log_that_it_reads(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    writer, reader, chained = FolderStore(tmp_path, keep=1), FolderStore(tmp_path), stored_form.chained
    Log().write(writer)
    writes = [2]

    def overtaken(*arguments: Any) -> str:
        for _ in range(writes.pop() if writes else 0):
            Log().write(writer)
        return chained(*arguments)

    monkeypatch.setattr(stored_form, "chained", overtaken)
    assert (latest(reader).id, latest(reader).passed_over) == (3, ())
    writes.append(2)
    assert ids(reader) == [5, 4]


def test_no_run_goes_back_to_an_older_checkpoint_because_the_newest_has_a_later_format(make: Make) -> None:
    store = make()
    store.write(example("g"))
    store.write(replace(example("g"), format_version=2))
    with pytest.raises(StateError, match="has format 2"):
        store.latest("g")
