"""What validation finds before anything runs."""

import os
import socket
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from streamweave_lab import Collect, Config, FolderStore, Graph, Map, Replay, SqliteStore, Step, live
from streamweave_lab.connectors import JSONLinesFile, Lines, SQLiteTable
from streamweave_lab.ops.preflight import validate
from streamweave_lab.state.store import Checkpoint
from tests.messages import mentions, wording


class Settings(Config):
    limit: int = live(1, ge=0)


class Wider(Settings):
    more: int = 1


class Picky(Step[int, int]):
    """Takes no odd limit."""

    def configure(self, config: Config) -> None:
        if config.limit % 2:
            raise ValueError("an odd limit")


class Opened(Step[int, int]):
    def opened(self) -> None:
        self.table = {}

    def configure(self, config: Config) -> None:
        self.table["limit"] = config.limit


class Wanting(Collect[int]):
    def check_outside(self) -> list[str]:
        return ["the board is not there"]


class Clumsy(Collect[int]):
    def check_outside(self) -> list[str]:
        return [{}["host"]]


def times(item: int, config: Settings) -> int:
    return item * config.limit


def graph(*steps: Step, sink=None) -> Graph:
    path = Replay("numbers", [1, 2])
    for step in steps:
        path = path >> step
    return Graph("numbers", path >> (sink or Collect("all")))


def written(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "settings.toml"
    path.write_text("schema_version = 1\n" + text)
    return path


def test_a_sound_graph_has_no_problems_and_exits_with_0(tmp_path):
    found = validate(graph(Map("times", times, config=Settings)), path=written(tmp_path, "limit = 2"), environ={})
    assert (found.ok, found.exit_code, found.config) == (True, 0, Settings(limit=2))
    assert str(found) == "correct: ok\ntopology: ok\nenvironment: ok"


def test_a_wrong_value_is_a_problem_of_the_first_layer_and_exits_with_78(tmp_path):
    found = validate(graph(Map("times", times, config=Settings)), path=written(tmp_path, "limit = -2"), environ={})
    assert found.correct == (wording("limit in settings.toml"),)
    assert (found.topology, found.environment, found.exit_code, found.config) == ((), (), 78, None)
    assert str(found) == wording("validate finds a wrong limit")


def test_a_node_that_does_not_take_the_configuration_is_a_problem_of_the_second_layer():
    found = validate(graph(Picky("picky")), Settings(limit=3))
    assert found.topology == (wording("picky refuses the configuration"),)
    assert validate(graph(Picky("picky")), Settings(limit=2)).ok


def test_a_node_without_the_configuration_it_takes_is_a_problem_of_the_second_layer():
    class Other(Config):
        pass

    found = validate(graph(Map("times", times, config=Settings)), Other())
    assert found.topology == (wording("the function needs a Settings"),)


def test_a_node_that_must_be_open_to_be_configured_is_noted_and_not_opened():
    found = validate(graph(Opened("keeper")), Settings())
    assert found.ok
    assert found.notes == (wording("configure() needs what opened() sets up"),)


def test_the_class_of_the_configuration_is_the_one_that_fits_all_nodes():
    both = graph(Map("a", times, config=Settings), Map("b", times, config=Wider))
    assert type(validate(both).config) is Wider
    assert validate(graph()).config is None


def test_classes_that_fit_not_all_nodes_are_told():
    class Other(Config):
        pass

    found = validate(graph(Map("a", times, config=Settings), Map("b", times, config=Other)))
    assert found.correct == (wording("the nodes take different configurations"),)


def test_a_file_that_nobody_reads_is_told(tmp_path):
    path = written(tmp_path, "limit = 3")
    assert validate(graph(), path=path).correct == (wording("no node takes a configuration", file=path.name),)


def test_a_configuration_file_that_is_not_there_is_a_problem_of_the_third_layer(tmp_path):
    found = validate(graph(Map("times", times, config=Settings)), path=tmp_path / "none.toml", environ={})
    assert (found.correct, [*map(str, found.environment)]) == ((), [wording("none.toml is missing")])


def test_files_folders_stores_and_ports_that_are_missing_are_problems_of_the_third_layer(tmp_path):
    (tmp_path / "in.txt").write_text("a\n")
    (tmp_path / "out").mkdir()
    lines, sink = Lines("lines", tmp_path / "in.txt"), JSONLinesFile("sink", tmp_path / "out" / "all.jsonl")
    drawn = Graph("files", lines >> sink)
    (tmp_path / "in.txt").unlink()
    (tmp_path / "out").rmdir()
    (tmp_path / "occupied").write_text("")
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        found = validate(drawn, store=SqliteStore(tmp_path / "occupied" / "a.db"), listen=("127.0.0.1", port))
    assert [*map(str, found.environment)] == [
        wording("the lines' file is missing", path=tmp_path / "in.txt"),
        wording("the sink's folder is missing", path=tmp_path / "out"),
        wording("the store is not a folder", path=tmp_path / "occupied"),
        wording("the port of the server is in use", port=port),
    ]
    assert found.exit_code == 78
    assert list(tmp_path.iterdir()) == [tmp_path / "occupied"]


def test_a_file_in_the_way_is_named_with_the_remedy_unless_a_checkpoint_goes_on_with_it(tmp_path):
    rows = tmp_path / "rows.jsonl"
    rows.write_text("{}\n")
    store = SqliteStore(tmp_path / "state.db")
    drawn = graph(sink=JSONLinesFile("rows", rows))
    begun = validate(drawn, store=store, resume=True)
    assert begun.environment == (wording("the file has bytes already", rows=rows),)
    assert (begun.exit_code, store.path.exists()) == (78, False)
    store.write(Checkpoint("numbers", 1, 0.0))
    assert validate(drawn, store=store, resume=True).ok
    assert validate(drawn, store=store).environment == begun.environment
    store.close()
    assert validate(graph(sink=JSONLinesFile("rows", rows, mode="append"))).ok


def test_a_table_of_another_shape_or_with_rows_is_told_and_nothing_is_left_beside_it(tmp_path):
    path = tmp_path / "rows.db"
    with closing(sqlite3.connect(path)) as db:
        db.execute("CREATE TABLE full (n)")
        db.execute("INSERT INTO full VALUES (1)")
        db.execute("CREATE TABLE other (x)")
        db.commit()
        db.execute("PRAGMA journal_mode = WAL")

    def told(*table: Any, **how: Any) -> tuple[str, ...]:
        return validate(graph(sink=SQLiteTable("rows", path, *table, **how))).environment

    assert told("other", ["n"]) == (wording("the table has no column n", path=path),)
    assert told("full", ["n"]) == (wording("the table has rows already", path=path),)
    assert (told("full", ["n"], mode="append"), told("new", ["n"])) == ((), ())
    assert list(tmp_path.iterdir()) == [path]
    path.write_text("no table at all")
    assert told("new", ["n"]) == (wording("the file is not an SQLite database", path=path),)


@pytest.mark.parametrize("kind", [SqliteStore, FolderStore])
def test_a_checkpoint_that_is_named_and_not_there_is_told_and_no_store_is_made(tmp_path, kind):
    store = kind(tmp_path / "state")
    assert validate(graph(), store=store, resume=7).environment == (wording("no store for checkpoint 7"),)
    assert list(tmp_path.iterdir()) == []
    store.write(Checkpoint("numbers", 1, 0.0))
    (said,) = validate(graph(), store=store, resume=7).environment
    assert mentions(said, "numbers has no checkpoint 7")
    assert validate(graph(), store=store, resume=1).ok
    store.close()


@pytest.mark.parametrize("kind", [SqliteStore, FolderStore])
def test_what_another_run_has_now_may_be_had_later_and_exits_with_75(tmp_path, kind):
    store = kind(tmp_path / "state")
    with store.hold("numbers"), socket.create_server(("127.0.0.1", 0)) as server:
        found = validate(graph(), store=store, listen=server.getsockname()[:2])
        spoilt = validate(graph(sink=Wanting("board")), store=store)
    assert found.exit_code == 75
    assert str(found).splitlines()[2] == "environment: 2 may pass"
    assert mentions(found.environment[0], "the store is in use by numbers", path=tmp_path / "state")
    assert (spoilt.exit_code, str(spoilt).splitlines()[2]) == (78, "environment: 1 wrong, 1 may pass")
    assert validate(graph(), store=store).ok


@pytest.mark.skipif(not Path("/proc/self").exists(), reason="a folder in which nobody can make a file")
def test_a_store_where_no_file_can_be_made_is_a_problem_also_for_the_administrator():
    said = validate(graph(), store=FolderStore("/proc/checkpoints")).environment
    expected = (
        wording("no store in /proc") if os.geteuid() == 0 else "store: this user may not write in the folder /proc"
    )
    assert [each.partition(": No such")[0] for each in said] == [expected]


def test_a_node_of_ones_own_says_what_it_would_miss():
    assert validate(graph(sink=Wanting("board"))).environment == ("board: the board is not there",)
    assert validate(graph(sink=Clumsy("board"))).environment == ("board: check_outside() failed: KeyError('host')",)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
def test_a_free_port_is_well(host):
    assert validate(graph(), listen=(host, 0)).ok
