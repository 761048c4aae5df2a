"""Changes wait for approval, and a drill notices losses and leaves nothing behind."""

import asyncio
import json
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from streamweave_lab.runbooks import FireDrill, Incident
from streamweave_lab.runbooks.orders import check_rows
from streamweave_lab.runbooks.waiting import wait_until

NEVER_ASKED = "http://127.0.0.1:1"


@pytest.mark.parametrize(("answer", "written"), [("yes", "x\n"), ("", ""), ("no", "")])
def test_a_change_runs_only_after_a_yes_and_only_once(tmp_path, monkeypatch, capsys, answer, written):
    (tmp_path / "file").touch()
    change = Incident(NEVER_ASKED, folder=tmp_path).propose("It is empty.", "echo x >> file")
    assert "echo x >> file" in capsys.readouterr().out
    monkeypatch.setattr("builtins.input", lambda _: answer)
    for _ in range(2):
        asyncio.run(change.apply())
    assert (tmp_path / "file").read_text() == written


def test_a_failed_command_stops_the_change_and_no_password_is_shown(tmp_path, capsys):
    incident = Incident(NEVER_ASKED, approve=True, folder=tmp_path)
    with pytest.raises(RuntimeError, match="exit code 3") as caught:
        asyncio.run(incident.propose("Why.", "echo postgresql://me:hush@db; exit 3", "touch file").apply())
    assert "hush" not in capsys.readouterr().out + str(caught.value)
    assert list(tmp_path.iterdir()) == []


def test_the_word_false_is_not_an_approval():
    with pytest.raises(TypeError, match="True or False"):
        Incident(NEVER_ASKED, approve="false")


@pytest.mark.parametrize(
    ("rows", "said"),
    [([(0, 1)], "1 are lost"), ([(0, 1), (1, 1), (1, 1)], "1 doubled"), ([(0, 1), (1, 2)], "number 2 instead of 1")],
)
def test_the_proof_of_a_drill_fails_on_a_lost_doubled_or_miscounted_order(tmp_path, rows, said):
    (tmp_path / "rows.jsonl").write_text("\n".join(json.dumps({"order": a, "number": b}) for a, b in rows))
    with pytest.raises(AssertionError, match=said):
        check_rows(tmp_path, 2)


def test_a_drill_without_prometheus_says_how_to_get_it(monkeypatch):
    monkeypatch.setenv("PROMETHEUS", "not-installed")
    with pytest.raises(FileNotFoundError, match="apt install prometheus"):
        FireDrill()


KILLED = """
import asyncio, os
from streamweave_lab.runbooks import FireDrill
drill = FireDrill()
drill.define("service", "sleep", "600")
asyncio.run(drill.do(drill.command("start")))
print(drill.pid(), drill.folder, flush=True)
os.kill(os.getpid(), 9)
"""


@pytest.mark.systems
def test_a_drill_ends_with_a_killed_kernel():
    done = subprocess.run([sys.executable, "-c", KILLED], stdout=subprocess.PIPE, text=True, check=False)
    pid, folder = done.stdout.strip().split(" ", 1)
    asyncio.run(wait_until("the folder is gone", lambda: not Path(folder).exists()))
    assert not psutil.pid_exists(int(pid))
