"""After a pause of the process, the heartbeat and the watchdog wake together, in any order."""

import asyncio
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
