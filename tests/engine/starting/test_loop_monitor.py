"""The watchdog's thread: what it blames after a pause, and that it disturbs no other thread."""

import asyncio
import subprocess
import sys
from types import SimpleNamespace

import pytest

from streamweave_lab.engine import loop_monitor
from streamweave_lab.engine.loop_monitor import PROCESS_PAUSE, LoopMonitor


@pytest.mark.parametrize("watchdog_wakes", ["before", "during", "after"])
def test_a_pause_is_blamed_for_its_own_stall_only_whenever_the_watchdog_wakes(monkeypatch, watchdog_wakes):
    now = used = 0.0
    monkeypatch.setattr(loop_monitor, "SYSTEM_CLOCK", SimpleNamespace(now=lambda: now, used=lambda: used))
    scheduler_of, waiting = loop_monitor.scheduler_of, {}

    def wake(moment):
        waiting.pop(moment, lambda: None)()

    monkeypatch.setattr(loop_monitor, "scheduler_of", lambda loop: wake("during") or scheduler_of(loop))
    with asyncio.Runner() as runner:
        monitor = LoopMonitor(runner.get_loop())
        waiting[watchdog_wakes] = monitor._check
        now += 1.8
        used += 0.24  # just before the pause
        wake("before")
        monitor._beat()
        wake("after")
        assert not waiting
        assert monitor.status().blocked_by == PROCESS_PAUSE

        now += 2
        used += 2
        monitor._beat()
        assert monitor.status().blocked_by == "other code on it"


def test_the_watchdog_goes_on_after_an_error(monkeypatch):
    checks = []
    with asyncio.Runner() as runner:
        monitor = LoopMonitor(runner.get_loop())
        monkeypatch.setattr(monitor, "_check", lambda: checks.append(1) or 1 / 0)
        monitor._watch(SimpleNamespace(wait=lambda _: len(checks) == 3))
    assert len(checks) == 3


BESIDE_HALF_AN_IMPORT = """
import asyncio, sys, threading, types
import streamweave_lab as sw
from streamweave_lab.engine.loop_monitor import monitor_of

async def main():
    run = sw.Graph("live", sw.Replay("rows", range(100), every=1) >> sw.Collect("out")).start()
    await asyncio.sleep(0)
    monitor, imported = monitor_of(asyncio.get_running_loop()), []
    for name in ("IPython", "IPython.core.interactiveshell", "ipykernel.kernelapp"):
        sys.modules[name] = types.ModuleType(name)
    sys.modules["IPython"].get_ipython = lambda: imported.append("IPython")
    sys.addaudithook(lambda event, details: event == "import" and imported.append(details[0]))
    monitor.beat_at -= 5
    watchdog = threading.Thread(target=monitor._check)
    watchdog.start()
    watchdog.join()
    print(imported, monitor.status().blocked_in)
    await run.stop()

asyncio.run(main())
"""


def test_the_watchdog_imports_nothing_and_bears_packages_that_are_half_imported(tmp_path):
    (script := tmp_path / "script.py").write_text(BESIDE_HALF_AN_IMPORT)
    ended = subprocess.run([sys.executable, script], capture_output=True, text=True, timeout=60, check=True)
    assert ended.stdout.startswith("[] script.py, line ")
    assert "Traceback" not in ended.stderr
