"""The cause of a refused start reaches the diagnosis: by its note in the store, its event, or its printed line."""

from __future__ import annotations

import asyncio
import errno
import pickle
import sqlite3
from contextlib import closing

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from streamweave_lab.errors import StateError
from streamweave_lab.runbooks.diagnose import Observations, judge
from streamweave_lab.runbooks.endings import record_in
from streamweave_lab.state.file_errors import store_error
from streamweave_lab.state.outages import problem_code
from streamweave_lab.testing.store_checks import example
from tests.runbooks.diagnose.test_judging import NOW

GRAPH = 'import streamweave_lab as sw\ngraph = sw.Graph("shop", sw.Replay("numbers", [1, 2]) >> sw.Count("out"))\n'


@pytest.fixture
def run(tmp_path):
    """Return a function that runs a short graph with the store `tmp_path/store`."""
    (tmp_path / "refused_shop.py").write_text(GRAPH)
    arguments = ["run", f"{tmp_path / 'refused_shop.py'}:graph", "--checkpoint", str(tmp_path / "store")]
    (tmp_path / "store").mkdir()
    return lambda *options: CliRunner().invoke(main, [*arguments, *options])


def cause_in(log):
    return judge(Observations(NOW, log=log)).cause


def printed_by(answer):
    (line,) = (line for line in answer.stderr.splitlines() if line.startswith("streamweave-lab: "))
    return line


def test_a_second_run_on_a_held_store_leaves_the_record_to_the_first(run, tmp_path):
    assert run().exit_code == 0
    with sw.FolderStore(tmp_path / "store").hold("shop"):
        assert run().exit_code == 75
    assert [end.how for end in sw.open_record(tmp_path / "store").ends] == ["finished"]


@pytest.mark.parametrize("damaged_files", ["1/manifest.json", "1/**/*out*"])
def test_resuming_from_a_damaged_checkpoint_is_diagnosed_as_damage(damaged_files, run, tmp_path):
    assert run().exit_code == 0
    for file in (tmp_path / "store").glob(damaged_files):
        file.write_bytes(b"?")
    answer = run("--resume", "1")
    assert sw.open_record(tmp_path / "store").ends[-1].problem_code == "damaged"
    assert cause_in(answer.stderr) == cause_in(printed_by(answer)) == "damaged checkpoint"


def test_resuming_from_a_missing_checkpoint_is_no_damage(run):
    assert run().exit_code == 0
    answer = run("--resume", "7")
    assert cause_in(answer.stderr) == cause_in(printed_by(answer)) == "start refused"


@pytest.mark.parametrize(
    ("error", "cause"),
    [(OSError(errno.ENOSPC, "Kein Platz"), "disk full"), (sqlite3.DatabaseError("malformed"), "damaged checkpoint")],
)
def test_a_printed_line_alone_tells_a_full_disk_and_a_damaged_store(error, cause):
    assert cause_in(f"May 01 host shop[7]: streamweave-lab: {store_error('state.db', 'written', error)}") == cause


@pytest.mark.parametrize("name", ["damaged", "it is damaged", "no space left", "File too large", "has lost this store"])
def test_a_users_name_in_a_printed_line_does_not_change_its_cause(name):
    assert cause_in(f"streamweave-lab: {name}.py:graph: {name}: there is no file /data/{name}") == "start refused"


def test_bytes_that_are_no_text_are_damage_in_a_store_but_not_in_a_users_code(tmp_path):
    path = tmp_path / "state.db"
    with closing(sw.SqliteStore(path)) as store:
        store.write(example("shop"))
    path.write_bytes(path.read_bytes().replace(b"CREATE TABLE", b"C\xffEATE TABLE"))
    with closing(sw.SqliteStore(path)) as store, pytest.raises(StateError) as raised:
        store.latest("shop")
    assert problem_code(raised.value) == "damaged"
    assert problem_code(UnicodeDecodeError("utf-8", b"\xff", 0, 1, "invalid start byte")) == "other"


def test_the_error_of_a_store_keeps_its_code_on_the_way_from_a_worker():
    error = store_error("state.db", "written", OSError(errno.ENOSPC, "Kein Platz"))
    assert problem_code(pickle.loads(pickle.dumps(error))) == "disk_full"


def test_a_runbook_says_how_to_choose_among_the_records_of_several_graphs(tmp_path, capsys):
    for name in ("north", "south"):
        sw.Graph(name, sw.Replay("numbers", [1]) >> sw.Count("out")).run_to_end(store=tmp_path / "state.db")
    assert asyncio.run(record_in(str(tmp_path / "state.db"))) is None
    assert "as `graph_name`" in capsys.readouterr().out


@pytest.mark.parametrize(("who", "signal"), [("signal SIGTERM", "SIGTERM"), ("signal processing team", None)])
def test_only_a_signal_is_recorded_as_the_signal_that_ended_a_run(who, signal, tmp_path):
    numbers = sw.Replay("numbers", [0, 1e6], time=float, speed=1)

    async def drain():
        run = sw.Graph("shop", numbers >> sw.Count("out")).start(store=tmp_path / "state.db")
        await run.checkpoint()
        with sw.acting(who):
            await run.drain()

    asyncio.run(drain())
    assert sw.open_record(tmp_path / "state.db").ends[-1].signal == signal
