"""`streamweave-lab checkpoints` on real stores, whole and damaged."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.state.store import Store
from tests.messages import mentions, wording
from tests.state.logs import Log, change

CODE = """
import streamweave_lab as sw

def add(total, n):
    return total + n

graph = sw.Graph("sums", sw.Replay("numbers", range(10)) >> sw.Reduce("sum", add, initial=0) >> sw.Latest("last"))
changed = sw.Graph("sums", sw.Replay("numbers", range(10)) >> sw.Reduce("total", add, initial=0) >> sw.Latest("last"))
"""

LIMITED = """
import streamweave_lab as sw

class Limits(sw.Config):
    limit: int = 3

def add(total, n, config: Limits):
    return min(total + n, config.limit)

numbers = sw.Replay("numbers", range(1000))
graph = sw.Graph("sums", numbers >> sw.Reduce("sum", add, initial=0, config=Limits) >> sw.Latest("last"))
"""


def graph(name: str) -> sw.Graph:
    total = sw.Reduce("sum", lambda total, n: total + n, initial=0)
    return sw.Graph(name, sw.Replay("numbers", range(10)) >> total >> sw.Latest("last"))


def store_with(store: Store, *graphs: str) -> None:
    for name in graphs:
        graph(name).run_to_end(store=store)
    store.close()


@pytest.fixture(params=["state.db", "state"])
def path(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A store with the checkpoints of one graph: a SQLite file, a folder."""
    monkeypatch.chdir(tmp_path)
    kind = sw.SqliteStore if request.param.endswith(".db") else sw.FolderStore
    store_with(kind(tmp_path / request.param), "sums")
    return tmp_path / str(request.param)


def invoke(*arguments: object) -> Result:
    return CliRunner().invoke(main, ["checkpoints", *map(str, arguments)])


def damage(path: Path) -> None:
    """Change one byte of the state of `sum`, in all checkpoints."""
    if path.is_dir():
        for file in path.glob("*/sum*.bin"):
            file.write_bytes(b"\0" + file.read_bytes()[1:])
        return
    with closing(sqlite3.connect(path)) as db, db:
        db.execute("UPDATE streamweave_states SET data = CAST(x'00' || substr(data, 2) AS BLOB) WHERE node = 'sum'")


def test_the_commands_show_state_in_pieces_whole_and_name_a_damaged_piece(path: Path) -> None:
    log = Log()
    with closing((sw.FolderStore if path.is_dir() else sw.SqliteStore)(path)) as store:
        log.write(store, 3)
        shown = json.loads(invoke("show", path, "--graph", "g", "--json").stdout)["nodes"]["sums"]
        assert (shown["bytes"], shown["encoding"]) == (len(log.whole.data), "tables")
        assert invoke("verify", path).exit_code == 0
        change(store, log, 3, None)
    answer = invoke("verify", path)
    assert answer.exit_code == 70
    assert mentions(answer.stdout, "piece 3 of sums")


def test_a_list_says_when_why_how_large_and_whether_it_is_whole(path: Path) -> None:
    answer = invoke("list", path)
    heads, newest, *_ = answer.stdout.splitlines()
    assert heads.split() == ["graph", "id", "taken", "reason", "epoch", "size", "state"]
    assert newest.split()[0] == "sums"
    assert "end" in newest.split()
    assert newest.endswith("intact")
    listed = json.loads(invoke("list", path, "--json").stdout)
    assert listed[0]["graph"] == "sums"
    assert listed[0]["problems"] == []


def test_one_is_shown_with_its_nodes_and_positions(path: Path) -> None:
    answer = invoke("show", path)
    assert answer.exit_code == 0
    assert "graph   sums\n" in answer.stdout
    assert "reason  end\n" in answer.stdout
    (numbers,) = [line.split() for line in answer.stdout.splitlines() if line.startswith("numbers ")]
    assert numbers[-1] == "10"
    shown = json.loads(invoke("show", path, "--json").stdout)
    assert shown["nodes"]["numbers"]["position"] == 10
    assert sorted(shown["nodes"]) == ["last", "numbers", "sum"]


def test_the_configuration_of_one_is_shown_as_a_file_would_have_it(tmp_path: Path) -> None:
    class Where(sw.Config):
        path: str = "out"
        header: bool = True

    class Settings(sw.Config):
        limit: float = sw.live(5.0)
        sink: Where = Where()
        tags: tuple[str, ...] = ("a", "ü")

    graph("sums").run_to_end(Settings(), store=sw.SqliteStore(tmp_path / "state.db"))
    shown = invoke("show", tmp_path / "state.db").stdout
    assert shown.splitlines()[-4:] == [
        "limit = 5.0", 'sink.path = "out"', "sink.header = true", 'tags = ["a", "ü"]',
    ]  # fmt: skip


def test_one_that_is_not_there_is_told_with_those_that_are(path: Path) -> None:
    answer = invoke("show", path, 99)
    assert answer.exit_code == 78
    assert mentions(answer.stderr, "sums has no checkpoint 99")
    answer = invoke("list", path, "--graph", "others")
    assert answer.exit_code == 78
    assert mentions(answer.stderr, "no checkpoint of others")


def test_verify_finds_what_is_damaged_and_says_it_with_its_code(path: Path) -> None:
    whole = invoke("verify", path)
    assert (whole.exit_code, {line.split(": ")[1] for line in whole.stdout.splitlines()}) == (0, {"intact"})
    damage(path)
    damaged = invoke("verify", path)
    assert damaged.exit_code == 70
    assert mentions(damaged.stdout, "the checksum of sum")
    assert mentions(invoke("list", path).stdout, "does not match its sha256")
    shown = invoke("show", path)
    assert shown.exit_code == 78
    assert shown.stderr.startswith("streamweave-lab: ")


def test_a_rehearsal_says_whether_a_graph_would_go_on(path: Path) -> None:
    (path.parent / "sums.py").write_text(CODE)
    would = invoke("rehearse", path, "sums.py:graph")
    assert would.exit_code == 0, would.stderr
    assert "numbers  stateless  10\nsum      restored   -\n" in would.stdout
    assert mentions(would.stdout, "sums would resume")
    not_so = invoke("rehearse", path, "sums.py:changed", "--json")
    assert not_so.exit_code == 70
    assert json.loads(not_so.stdout)["ready"] is False
    assert "total" in " ".join(json.loads(not_so.stdout)["problems"])


def test_a_rehearsal_allows_a_changed_graph_where_that_is_said(path: Path) -> None:
    (path.parent / "sums.py").write_text(CODE)
    allowed = invoke("rehearse", path, "sums.py:changed", "--allow-changed", "--items", "5", "--json")
    assert allowed.exit_code == 0, allowed.stderr
    told = json.loads(allowed.stdout)
    assert told["ready"] is True
    assert "total" in " ".join(told["problems"])
    assert told["shadow"]["failed"] is None


def test_a_rehearsal_with_items_says_what_would_come_out(path: Path) -> None:
    (path.parent / "sums.py").write_text(CODE)
    would = invoke("rehearse", path, "sums.py:graph", "--items", "1000")
    assert would.exit_code == 0, would.stderr
    assert mentions(would.stdout, "a rehearsal with counters")
    assert "would write" in would.stdout
    assert mentions(would.stdout, "items would come out")
    told = json.loads(invoke("rehearse", path, "sums.py:graph", "--items", "5", "--json").stdout)
    assert told["shadow"]["failed"] is None


def test_a_rehearsal_reads_the_configuration_that_is_named(path: Path) -> None:
    (path.parent / "limited.py").write_text(LIMITED)
    (path.parent / "limits.toml").write_text("schema_version = 1\nlimit = 77\n")
    asked = ["rehearse", path, "limited.py:graph", "--items", "1000", "--config", "limits.toml", "--json"]
    refused = json.loads(invoke(*asked).stdout)
    assert refused["ready"] is False, "the function of `sum` is another one"
    would = invoke(*asked, "--allow-changed")
    assert would.exit_code == 0, would.stderr
    assert json.loads(would.stdout)["shadow"]["first"]["last"][-1] == "77"


def test_a_store_of_several_graphs_asks_which(tmp_path: Path) -> None:
    path = tmp_path / "both.db"
    store_with(sw.SqliteStore(path), "one", "two")
    assert {line.split()[0] for line in invoke("list", path).stdout.splitlines()[1:]} == {"one", "two"}
    answer = invoke("show", path)
    assert answer.exit_code == 2
    assert mentions(answer.stderr, "several graphs in one store")
    assert invoke("show", path, "--graph", "two").exit_code == 0


def test_to_look_makes_nothing_and_says_what_is_no_store(tmp_path: Path) -> None:
    missing = invoke("list", tmp_path / "none.db")
    assert (missing.exit_code, missing.stderr) == (78, wording("no store there", path=tmp_path))
    assert list(tmp_path.iterdir()) == []
    (tmp_path / "text.db").write_text("no database at all, but a text" * 10)
    assert mentions(invoke("list", tmp_path / "text.db").stderr, "not an SQLite file")
    with closing(sqlite3.connect(tmp_path / "other.db")) as db:
        db.execute("CREATE TABLE other (a)")
    assert mentions(invoke("list", tmp_path / "other.db").stderr, "holds no checkpoints")
    with closing(sqlite3.connect(tmp_path / "other.db")) as db:
        assert db.execute("SELECT name FROM sqlite_master").fetchall() == [("other",)]
