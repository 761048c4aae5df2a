"""Sources go on in each of their files after a move, and sinks write each row once."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import psycopg
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.resuming.moving import move_state
from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connector_base.destination_sink import DestinationSink
from streamweave_lab.errors import RunFailedError
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.own_outputs import _rows_of_files

WAY = [Stage(None, 0.07, "crash"), Stage(3, 0.1), Stage(2, 0.1, "crash"), Stage(4, 0.1), Stage(None)]


def into(sink: Any, *more: Any, is_spread: bool = True) -> sw.Graph:
    path = sw.Replay("numbers", range(40), time=float, speed=100)
    path = path >> sw.Throttle("by_key", 9, 1, key=int) if is_spread else path
    return sw.Graph("rows", path >> sw.Map("row", lambda n: {"n": n}) >> sink, *more)


def in_files(sink: Any) -> list[int]:
    return sorted(json.loads(row)["n"] if isinstance(row, bytes) else int(row[0][1]) for row in _rows_of_files(sink))


def test_followed_logs_go_on_after_a_move_also_if_they_were_rotated_meanwhile(tmp_path: Path) -> None:
    def write(turn: int) -> None:
        for name in "abcde":
            with (tmp_path / f"{name}.log").open("a") as file:
                file.write(f"{name} {turn}\n")

    graph = sw.Graph("logs", connectors.Lines("logs", tmp_path / "*.log", follow=True) >> sw.Collect("all"))
    journey = Journey()
    for turn, shards in enumerate([None, 3, 4, None]):
        write(turn)
        (tmp_path / "a.log").rename(tmp_path / f"a.log.{4 - turn}") if turn else None
        run = journey.go(graph, Stage(shards, 1))
    assert sorted(run["all"].items) == [f"{name} {turn}" for name in "abcde" for turn in range(4)]


@pytest.mark.parametrize("is_spread", [True, False])
@pytest.mark.parametrize("kind", [connectors.ParquetFile, connectors.JSONLinesFile])
def test_files_have_each_row_once(kind: Any, is_spread: bool, tmp_path: Path) -> None:
    sink = kind("sink", tmp_path / "rows.out")
    Journey().go(into(sink, is_spread=is_spread), *WAY)
    assert in_files(sink) == list(range(40))
    assert not list(tmp_path.glob(".*/*.spool"))


def test_a_postgres_table_has_each_row_once(postgres: str) -> None:
    Journey().go(into(connectors.PostgresTable("sink", postgres, "rows", mode="replace")), *WAY)
    with psycopg.connect(postgres) as db:
        assert db.execute("SELECT n FROM rows ORDER BY n").fetchall() == [(n,) for n in range(40)]


@pytest.mark.parametrize("kind", [connectors.CSVFile, connectors.JSONLinesFile])
def test_a_crash_before_the_first_checkpoint_after_a_move_loses_nothing(kind: Any, tmp_path: Path) -> None:
    journey, sink = Journey(), kind("sink", tmp_path / "rows.out")
    journey.go(graph := into(sink, is_spread=False), Stage(2, 0.2))
    saved, without_rows = journey.saved, sw.Graph("rows", graph["numbers"] >> sw.Filter("none", lambda _: 0) >> sink)
    journey.go(without_rows, Stage(None, 0.0, "crash"))
    journey.saved = saved
    journey.go(graph, Stage(None))
    assert in_files(sink) == list(range(40))


def test_rows_that_a_table_refuses_during_a_move_leave_by_the_port_error(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "rows.db")) as db:
        db.execute("CREATE TABLE rows (n INTEGER CHECK (n % 2))")
    sink = connectors.SQLiteTable("sink", tmp_path / "rows.db", "rows")
    graph, journey = into(sink, sink.error >> sw.Collect("refused"), is_spread=False), Journey()
    journey.go(graph, Stage(2, 0.2, "crash"))
    assert any(part.state["rows"] for part in journey.saved.snapshots_of("sink").values())
    refused = journey.go(graph, Stage(None))["refused"].items
    assert sorted(each.item["n"] for each in refused) == list(range(0, 40, 2))


class Shelf:
    """A destination of a user, which a run that is not resumed empties."""

    def __init__(self) -> None:
        self.rows: dict[tuple[str, int], Any] = {}

    def __deepcopy__(self, _: object) -> Shelf:
        return self

    def row(self, item: Any) -> Any:
        return item["n"]

    def check(self) -> None:
        assert not self.rows

    def write(self, pending: Pending) -> None:
        self.rows |= {(pending.writer, number): row for number, row in pending.since(0)}

    def close(self) -> None:
        pass


@pytest.mark.parametrize("where", ["anywhere", "together"])
def test_the_destination_of_a_user_has_each_row_once(where: Any) -> None:
    shelf = Shelf()

    class OnShelf(DestinationSink):
        spread = where

        def destination(self) -> Any:
            return shelf

    Journey().go(into(OnShelf("sink")), *WAY)
    assert sorted(shelf.rows.values()) == list(range(40))


def test_a_move_itself_changes_no_file_and_neither_does_a_start_that_fails(tmp_path: Path) -> None:
    class Broken(sw.Collect[Any]):
        def opened(self) -> None:
            raise ValueError("a mistake in the new version")

    def files() -> dict[Path, bytes]:
        return {path: path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()}

    journey, graph = Journey(), into(sink := connectors.CSVFile("sink", tmp_path / "rows.csv"))
    journey.go(graph, Stage(3, 0.2))
    saved, before = journey.saved, files()
    move_state(saved, graph, plan_spread(graph, 5))
    with pytest.raises(RunFailedError, match="a mistake"):
        journey.go(into(sink, sw.Replay("more", [1]) >> Broken("new")), Stage(2))
    assert files() == before
    journey.saved = saved
    journey.go(graph, Stage(3))
    assert in_files(sink) == list(range(40))
