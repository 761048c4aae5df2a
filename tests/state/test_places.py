"""A store may be given as its path or URL, by one rule."""

from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError, StreamweaveError
from streamweave_lab.ops.preflight import validate
from streamweave_lab.state.find_store import as_store
from streamweave_lab.testing.loop import run_virtual


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for name in ("HOME", "USERPROFILE"):
        monkeypatch.setenv(name, str(tmp_path))


def counting(items: int, **pace: Any) -> sw.Graph:
    return sw.Graph("counting", sw.Replay("n", range(items), **pace) >> sw.Count("all"))


@pytest.mark.parametrize(
    ("place", "made", "is_folder"),
    [
        ("state.db", "state.db", False),
        (Path("state"), "state", True),
        ("v1.2/", "v1.2", True),
        ("~/a.db", "a.db", False),
    ],
)
def test_a_run_resumes_from_the_store_at_a_path(place: Any, made: str, is_folder: bool) -> None:
    counting(3).run_to_end(store=place, at_end="suspend")
    resumed = counting(5).run_to_end(store=place, resume=True)
    assert resumed["all"].count == 5
    assert "from checkpoint" in next(each.message for each in resumed.events if each.event == "run.started")
    assert (Path(made).exists(), Path(made).is_dir()) == (True, is_folder)
    assert len(sw.read_record(place).runs) == 2


def test_a_start_and_savepoints_take_a_path() -> None:
    async def main() -> None:
        run = counting(100, every=1).start(store="state.db")
        await run.savepoint("before")
        await run.stop()

    run_virtual(main())
    assert [each.name for each in sw.list_savepoints("state.db", "counting")] == ["before"]
    assert sw.rehearse(counting(100, every=1), "before", store="state.db").ready
    assert validate(counting(1), store="state.db", resume="before").ok
    sw.delete_savepoint(Path("state.db"), "counting", "before")
    assert sw.list_savepoints("state.db", "counting") == ()


def test_a_url_names_a_database_or_a_folder() -> None:
    assert isinstance(as_store("postgresql://localhost/shop"), sw.PostgresStore)
    assert isinstance(as_store("memory://state.db"), sw.FolderStore)
    assert isinstance(as_store(":memory:"), sw.SqliteStore)


def test_a_wrong_place_is_refused_and_nothing_is_made() -> None:
    with pytest.raises(StateError, match="'' cannot be a store; name a SQLite file"):
        counting(1).run_to_end(store="")
    with pytest.raises(StateError, match=r"there is no store at typo\.db"):
        sw.list_savepoints("typo.db", "counting")
    assert list(Path().iterdir()) == []


def test_a_file_that_is_no_store_is_named_and_left_as_it_is() -> None:
    Path("notes.txt").write_text("mine " * 100)
    with pytest.raises(StreamweaveError, match=r"notes\.txt"):
        counting(1).run_to_end(store="notes.txt")
    assert Path("notes.txt").read_text() == "mine " * 100
