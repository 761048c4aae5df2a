"""Each end of a service after a planned restart gets its verdict, from the log or from the store alone."""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

import streamweave_lab as sw
from streamweave_lab.runbooks.diagnose import Cause, Observations, judge
from streamweave_lab.runbooks.diagnose.gathering import with_store
from streamweave_lab.runbooks.endings import last_ending
from tests.cli.conftest import Start
from tests.waiting import wait_until

APP = """
import asyncio, os, pathlib, signal, time
import streamweave_lab as sw

FAULT, SERVICE = os.environ["FAULT"], int(os.environ.setdefault("SERVICE", str(os.getpid())))  # workers import it too

def die_at(step):
    if FAULT == f"killed while it {step}":
        os.kill(SERVICE, signal.SIGKILL)  # on workers, these end with it

class Big(sw.Step):
    def on_item(self, item):
        die_at("runs")
        if FAULT == "a node fails":
            raise ValueError("no such price")
        self.emit(self.out, item)
    def snapshot(self):
        return "stands for a large state"
    def restore(self, state):
        die_at("loads")

async def pay(order):
    pathlib.Path("working").touch()
    time.sleep(600 if "blocked" in FAULT else 0)
    await asyncio.sleep(600 if "slowly" in FAULT else 0)

die_at("starts")
if FAULT == "wrong code":
    import no_such_module
orders = sw.Replay("orders", range(100_000), every=0.05)
big = Big("renamed" if FAULT == "another graph" else "big")
graph = sw.Graph("shop", orders >> big >> sw.MapAsync("pay", pay, concurrency=2) >> sw.Count("paid"))
"""

# The fault, what SIGTERM does, the event after which SIGKILL follows, the verdict, and the cause.
ENDS = [
    ("killed while it loads", "", "", "killed", Cause.KILLED),
    ("killed while it starts", "", "", "killed", Cause.KILLED),
    ("killed while it runs", "", "", "killed", Cause.KILLED),
    ("killed as it drains slowly", "drain", "run.draining", "killed", Cause.KILLED),
    ("killed as it suspends slowly", "suspend", "run.suspending", "killed", Cause.KILLED),
    ("it drains slowly", "drain", "", "drain_timed_out", Cause.END_TIMED_OUT),
    ("it suspends slowly", "suspend", "", "drain_timed_out", Cause.END_TIMED_OUT),
    ("it is blocked and ends slowly", "drain", "", "drain_timed_out", Cause.END_TIMED_OUT),
    ("wrong code", "", "", "refused", Cause.START_REFUSED),
    ("another graph", "", "", "refused", Cause.START_REFUSED),
    ("a node fails", "", "", "node_failed", Cause.NODE_FAILED),
    ("it suspends", "suspend", "", "planned", Cause.ENDED),
]

Serve = Callable[..., None]


@pytest.fixture(
    params=[
        pytest.param((), id="one loop"),
        pytest.param(("--workers", "1", "--shards", "2"), id="workers", marks=pytest.mark.long),
    ]
)
def serve(request: pytest.FixtureRequest, start: Start, tmp_path: Path) -> Serve:
    """Return a function that runs one process of the service to its end. The first has been suspended."""
    here = tmp_path / "here"
    (here / "app.py").write_text(APP)

    def process(fault: str, on_term: str = "", kill_at: str = "", *options: str) -> None:
        (here / "working").unlink(missing_ok=True)
        (log := here / "log").touch()
        before, timeout = len(log.read_text()), "1" if "slowly" in fault and not kill_at else "60"
        options += ("--checkpoint", "state.db", "--log", "info:log", "--drain-timeout", timeout, *request.param)
        quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        with start(
            "run", "app.py:graph", "--on-term", on_term or "drain", *options, environ={"FAULT": fault}, **quiet
        ) as service:
            try:
                if on_term:
                    wait_until(lambda: (here / "working").exists() and "run.started" in log.read_text()[before:])
                    service.terminate()
                if kill_at:
                    wait_until(lambda: kill_at in log.read_text()[before:])
                    service.send_signal(signal.SIGKILL)
                service.wait(120)
            finally:
                service.kill()

    process("none", "suspend")
    return process


def verdicts(here: Path) -> list[tuple[str, Cause]]:
    """Return the verdict and the cause from the log alone, from the store alone, and from both."""
    log, record = (here / "log").read_text(), sw.read_record(here / "state.db")
    now = record.ends[-1].heard_at + 1
    logged = Observations(now, log=log, obstacle="silence", address_problem="nothing answers")
    return [
        (last_ending(log, has_ended=True).kind, judge(logged).cause),
        (last_ending("", record=record).kind, judge(with_store(Observations(now), str(here / "state.db"), None)).cause),
        (
            last_ending(log, has_ended=True, record=record).kind,
            judge(with_store(logged, str(here / "state.db"), None)).cause,
        ),
    ]


@pytest.mark.systems
@pytest.mark.one_case_in(len(ENDS) * 2)
@pytest.mark.parametrize(("fault", "on_term", "kill_at", "kind", "cause"), ENDS, ids=[each[0] for each in ENDS])
def test_the_last_process_gets_its_own_verdict(serve, tmp_path, fault, on_term, kill_at, kind, cause):
    serve(fault, on_term, kill_at)
    assert verdicts(tmp_path / "here") == [(kind, cause)] * 3


@pytest.mark.systems
@pytest.mark.one_case_in(2)
def test_a_kill_loop_at_the_start_is_a_loop_and_leaves_no_note_once_a_run_begins(serve, tmp_path):
    for _ in range(2):
        serve("killed while it loads")
    assert verdicts(tmp_path / "here") == [("killed", Cause.KILL_LOOP)] * 3
    assert last_ending((tmp_path / "here" / "log").read_text()).kind == "killed"
    serve("none", "suspend")
    assert verdicts(tmp_path / "here") == [("planned", Cause.ENDED)] * 3
    assert not list(tmp_path.glob("here/.state.db-record/start-*"))


@pytest.mark.long
def test_a_refused_start_changes_no_checkpoint(serve, tmp_path):
    store = sw.SqliteStore(tmp_path / "here" / "state.db")
    before = {graph: store.list(graph) for graph in store.graphs()}
    serve("another graph")
    assert {graph: store.list(graph) for graph in store.graphs()} == before
    store.close()
