"""The command `report`, and what `run` says and keeps of the record."""

import json

import pytest
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.main import main
from tests.recording.shop import ended, shop

pytestmark = pytest.mark.usefixtures("patient_record")


def command(*arguments):
    return CliRunner().invoke(main, arguments)


@pytest.fixture
def folder(tmp_path, monkeypatch):
    """Return the current folder, whose store `state` has a run that failed and one that finished."""
    monkeypatch.chdir(tmp_path)
    ended(shop({}), sw.FolderStore("state"))
    ended(shop(), sw.FolderStore("state"))
    return tmp_path


def test_the_report_of_a_failed_run_is_written_from_its_store(folder):
    done = command("report", "state")
    assert (done.exit_code, "KeyError('price')" in done.stdout, "shop-report.html" in done.stderr) == (0, True, True)
    assert command("report", "state", "--run", "1", "--to", "first.html").exit_code == 0
    assert command("report", "state", "--run", "-2", "--to", "back.html").exit_code == 0
    for name in ("shop-report.html", "first.html", "back.html"):
        assert "KeyError" in (folder / name).read_text("utf-8")


def test_the_list_of_runs_writes_no_file(folder):
    listed = json.loads(command("report", "state", "--list", "--json").stdout)
    assert [(run["number"], run["how"]) for run in listed] == [(1, "failed"), (2, "finished")]
    assert [file.name for file in folder.iterdir()] == ["state"]


@pytest.mark.parametrize(
    ("arguments", "named"),
    [
        ("report stat", "no store at stat"),
        ("report .", "no record"),
        ("report state --graph shp", "'shop'"),
        ("report state --run 3", "--list"),
        ("report state --run -3", "--list"),
        ("report state --to missing/report.html", "missing"),
        ("run shop:graph --record 50MB", "--checkpoint"),
        ("run shop:graph --checkpoint state --record much", "--record needs off"),
    ],
)
def test_a_wrong_command_names_what_is_wrong(folder, arguments, named):
    done = command(*arguments.split())
    assert (done.exit_code in (2, 75, 78), named in done.stderr) == (True, True), (done.exit_code, done.stderr)


def test_a_store_with_several_records_asks_for_the_option_graph(folder):
    ended(sw.Graph("other", sw.Replay("rows", []) >> sw.Count("out")), sw.FolderStore("state"))
    assert "--graph" in command("report", "state").stderr


def test_run_prints_how_the_run_before_failed(start, tmp_path):
    here = tmp_path / "here"
    ended(shop({}), sw.FolderStore(here / "state"))
    (here / "fixed.py").write_text(
        "from streamweave_lab.engine.events import recording\nfrom tests.recording.shop import shop\n"
        "recording.FIRST_SECONDS = 60.0  # else so short a run may end before the record has been read\n"
        "graph = shop({}, read=len)"
    )
    with start("run", "fixed:graph", "--checkpoint", "state", "--record", "1MB", "--log", "off") as process:
        _, said = process.communicate(timeout=120)
    assert (process.returncode, "the run before failed" in said, "KeyError('price')" in said) == (0, True, True), said
