"""A restart or an undone rollout of what `deploy` has written changes no result."""

import json
import shlex
import sys
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

import streamweave_lab as sw
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.main import main
from streamweave_lab.state.savepoints import list_savepoints, write_savepoint

APP = """
import streamweave_lab as sw
from streamweave_lab.connectors import JSONLines, JSONLinesFile, Kafka

class Shop(sw.Config):
    limit: int = 0

class Own(sw.Source):
    time = float
    def poll(self, limit):
        return sw.END

class Timers(sw.KeyedStep):
    def on_item(self, item):
        self.at(self.time + 60)
    def on_timer(self, time):
        self.emit(self.out, time)

sales = {source}
graph = sw.Graph("shop", sales >> {step} >> JSONLinesFile("out", "out.jsonl"))
"""
MADE = """
import streamweave_lab as sw

class Made(sw.Config):
    most: int

def graph(config: Made):
    return sw.Graph("made", sw.Replay("n", range(config.most)) >> sw.Count("all"))
"""
HOURS = 'sw.Window("hours", sw.count(), sw.Tumbling("1h"))'
TIMERS = 'Timers("timers", key=str)'
SAME = 'sw.Map("same", str)'
FILE = 'JSONLines("sales", "sales.jsonl", time="at")'
SYSTEMD = "deploy systemd app.py:graph --to unit --working-directory /srv --executable /opt/streamweave-lab"


@pytest.fixture
def call(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    Path("sales.jsonl").touch()

    def call(line, source=FILE, step=HOURS):
        Path("app.py").write_text(APP.format(source=source, step=step))
        return CliRunner().invoke(main, shlex.split(line))

    return call


def command_of_unit():
    (line,) = [each for each in Path("unit/shop.service").read_text().splitlines() if each.startswith("ExecStart=")]
    return line


@pytest.mark.parametrize(
    "source",
    [
        'JSONLines("sales", "sales.jsonl", time="at", follow=True)',
        'JSONLines("sales", "-", time="at")',
        'Kafka("sales", "127.0.0.1:1", "sales")',
        'sw.Queue("sales", time=float)',
        'sw.Replay("sales", (n for n in range(3)), time=float)',
        'Own("sales")',
    ],
)
def test_sigterm_suspends_a_service_whose_source_may_never_end(call, source):
    done = call(SYSTEMD, source, SAME)
    assert "--on-term suspend" in command_of_unit()
    assert "unfinished" not in done.output


@pytest.mark.parametrize("source", [FILE, 'sw.Replay("sales", range(3), time=float)'])
@pytest.mark.parametrize("step", [HOURS, TIMERS])
def test_sigterm_drains_a_graph_that_ends_and_a_note_says_what_that_cuts(call, source, step):
    done = call(SYSTEMD, source, step)
    assert "--on-term drain" in command_of_unit()
    assert "will send unfinished results; add --on-term suspend" in done.output


def test_a_chosen_drain_is_written(call):
    call(f"{SYSTEMD} --on-term drain", 'Own("sales")')
    assert "--on-term drain" in command_of_unit()


@pytest.mark.parametrize(
    ("options", "source", "step", "warns"),
    [
        ("--checkpoint state", 'Own("sales")', HOURS, True),
        ("--checkpoint state", 'Own("sales")', TIMERS, True),
        ("--checkpoint state", 'Own("sales")', SAME, False),
        ("--checkpoint state", FILE, HOURS, False),
        ("--checkpoint state --on-term drain", 'Own("sales")', HOURS, False),
        ("--checkpoint state --on-term suspend", 'Own("sales")', HOURS, False),
        ("", 'Own("sales")', HOURS, False),
    ],
)
def test_run_warns_at_the_start_only_of_a_drain_that_nobody_chose_and_that_would_cut_results(
    call, options, source, step, warns
):
    done = call(f"run app.py:graph {options}", source, step)
    assert done.exit_code == 0, done.output
    assert ("SIGTERM drains this run" in done.output) == warns


def test_an_undone_rollout_finds_the_configuration_of_the_old_image_and_an_edit_needs_no_rollout(call):
    def deployed(image, limit):
        Path("shop.toml").write_text(f"limit = {limit}")
        call(f"deploy kubernetes app.py:graph --config shop.toml --config-class Shop --image shop:{image} --to k8s")
        config_map = yaml.safe_load(Path("k8s/configmap.yaml").read_text())
        applied[config_map["metadata"]["name"]] = config_map["data"]["shop.toml"]
        return yaml.safe_load(Path("k8s/statefulset.yaml").read_text())["spec"]["template"]

    applied = {}
    first, edited, upgraded = deployed("1.4", 1), deployed("1.4", 2), deployed("1.5", 3)
    assert first == edited
    for template, expected in ((edited, "limit = 2"), (upgraded, "limit = 3")):
        (mounted,) = [each["configMap"]["name"] for each in template["spec"]["volumes"] if "configMap" in each]
        assert applied[mounted] == expected


def test_a_unit_for_workers_has_a_store_that_they_can_share(call):
    call(f"{SYSTEMD} --workers 2 --shards 4")
    assert "/checkpoints.db " in command_of_unit()
    assert command_of_unit().endswith("--workers 2 --shards 4")
    assert "RemoveIPC" not in Path("unit/shop.service").read_text()
    assert "--shards: needs --workers" in call(f"{SYSTEMD} --shards 4").output


def test_a_service_that_moves_to_sqlite_keeps_its_windows_and_savepoints_and_cannot_return_to_the_folder(call):
    def run(store, times):
        with Path("sales.jsonl").open("a") as file:
            file.writelines(f'{{"at": {at}}}\n' for at in times)
        return call(f"run app.py:graph --checkpoint {store} --at-end suspend")

    assert run("checkpoints", range(100)).exit_code == 0
    folder = sw.FolderStore("checkpoints")
    write_savepoint(folder, "before", folder.latest("shop"))
    done = run("checkpoints.db", [*range(100, 120), 3600])
    assert done.exit_code == 0, done.output
    assert [json.loads(line)["value"] for line in Path("out.jsonl").read_text().splitlines()] == [120]
    assert [each.name for each in list_savepoints("checkpoints.db", "shop")] == ["before"]

    for command in ("run app.py:graph --checkpoint", "diagnose --store", "checkpoints list", "report --list"):
        done = call(f"{command} checkpoints")
        assert (done.exit_code, "keeps its state in checkpoints.db" in done.output) == (Exit.BAD_CONFIG, True)


def test_a_store_that_a_run_still_uses_is_not_copied(call):
    assert call("run app.py:graph --checkpoint checkpoints").exit_code == 0
    with sw.FolderStore("checkpoints").hold("shop"):
        assert call("run app.py:graph --checkpoint checkpoints.db").exit_code == Exit.TRY_AGAIN
    assert sw.SqliteStore("checkpoints.db").graphs() == ()
    assert "from checkpoint" in call("run app.py:graph --checkpoint checkpoints.db").output


def test_alert_rules_are_written_for_a_graph_that_is_made_from_a_required_setting(call):
    Path("made.py").write_text(MADE)
    Path("made.toml").write_text("most = 3")
    assert call("deploy prometheus made.py:graph --to rules").exit_code == Exit.BAD_CONFIG
    assert call("deploy prometheus made.py:graph --to rules --config made.toml").exit_code == 0
