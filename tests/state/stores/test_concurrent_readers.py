"""Reading a store gives right results while a run in another process writes and prunes."""

from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import FolderStore, SqliteStore
from streamweave_lab.errors import StateError
from streamweave_lab.state.store import Checkpoint, EncodedState, Store
from tests.messages import wording


def checkpoint(epoch: int) -> Checkpoint:
    return Checkpoint("g", epoch, 0.0, {"a": EncodedState.of(epoch), "b": EncodedState.of([epoch])})


class Overtaken(FolderStore):
    """After each of the first `writes` lists of the checkpoints, a run in another process writes a new one."""

    def __init__(self, base: Path, writer: Store, writes: int) -> None:
        super().__init__(base)
        self.writer, self.writes = writer, writes

    def _ids(self, graph: str) -> Any:
        ids = super()._ids(graph)
        if self.writes:
            self.writes -= 1
            self.writer.write(checkpoint(0))
        return ids


def overtaken(kind: str, path: Path, writes: int = 1) -> Store:
    """Return a reader of a store with one checkpoint, in which each new one replaces the old one (`keep=1`)."""
    if kind == "folder":
        folder = FolderStore(path, keep=1)
        folder.write(checkpoint(1))
        return Overtaken(path, folder, writes)
    writer, reader = SqliteStore(path, keep=1), SqliteStore(path)
    writer.write(checkpoint(1))
    looked: list[str] = []

    def write_between(statement: str) -> None:
        looked.append(statement)
        if statement.startswith("SELECT graph, manifest") and looked.count(statement) == 1:
            writer.write(checkpoint(0))

    assert reader.latest("g") is not None
    reader._connection().set_trace_callback(write_between)
    return reader


@pytest.mark.parametrize("kind", ["sqlite", "folder"])
def test_a_checkpoint_is_found_while_a_newer_one_replaces_the_newest(kind: str, tmp_path: Path) -> None:
    found = overtaken(kind, tmp_path / "s").latest("g")
    assert found is not None
    assert (found.id, found.passed_over) == (2 if kind == "folder" else 1, ())


@pytest.mark.parametrize("kind", ["sqlite", "folder"])
def test_a_list_is_never_empty_and_does_not_call_pruned_checkpoints_damaged(kind: str, tmp_path: Path) -> None:
    listed = overtaken(kind, tmp_path / "s").list("g")
    assert [info.problems for info in listed] == [()]


def test_a_checkpoint_pruned_before_it_is_read_is_reported_as_missing(tmp_path: Path) -> None:
    assert overtaken("folder", tmp_path / "a").verify("g", 1) == (
        wording("the folder has no checkpoint 1", path=tmp_path / "a"),
    )
    with pytest.raises(StateError, match=wording("g has no checkpoint 1")):
        overtaken("folder", tmp_path / "b").read("g", 1)


def test_a_remote_checkpoint_whose_deletion_was_interrupted_counts_as_unfinished(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    store = FolderStore("memory://cut_off", keep=1)
    store.write(checkpoint(1))
    with monkeypatch.context() as broken:
        broken.setattr(store._files._files, "rm", lambda *_, **__: None)  # type: ignore[union-attr]
        store.write(checkpoint(2))
    assert [(info.id, info.problems) for info in store.list("g")] == [
        (2, ()), (1, (wording("a checkpoint without COMMITTED"),))
    ]  # fmt: skip
