"""A run says when its process gets too little processor time, and then blames none of its code."""

import asyncio
import itertools
import sys
import threading
from types import SimpleNamespace

import pytest

import streamweave_lab as sw
from streamweave_lab.engine import loop_monitor
from streamweave_lab.engine.loop_monitor import STARVATION, LoopMonitor
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.status.diagnosis.bottleneck import STARVED
from streamweave_lab.status.diagnosis.causes import bottleneck
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.status.signals import process
from streamweave_lab.status.signals.figures import ProcessStatus
from streamweave_lab.status.signals.process import is_starved, seconds_without_processor
from tests.waiting import until


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("9000000000 2500000000 41\n", 2.5), ("0 0 0\n", None), ("", None), ("a b c", None), (None, None)],
)
def test_the_wait_is_the_second_figure_of_the_thread_if_the_kernel_counts(tmp_path, monkeypatch, text, seconds):
    monkeypatch.setattr(process, "_ROOT", tmp_path)
    if text is not None:
        (tmp_path / "proc/self/task/7").mkdir(parents=True)
        (tmp_path / "proc/self/task/7/schedstat").write_text(text)
    assert seconds_without_processor(7) == seconds


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells")
def test_the_wait_of_a_real_thread_never_falls():
    first, second = (seconds_without_processor(threading.get_native_id()) for _ in range(2))
    assert first is None or 0 <= first <= second


@pytest.fixture
def machine(monkeypatch):
    """Yield a monitor, and a function that lets time pass, of which a share is spent waiting for a processor."""
    spent = {"now": 0.0, "waited": 0.0}
    clock = SimpleNamespace(now=lambda: spent["now"], used=lambda: spent["now"] - spent["waited"])
    monkeypatch.setattr(loop_monitor, "SYSTEM_CLOCK", clock)
    monkeypatch.setattr(loop_monitor, "seconds_without_processor", lambda _: spent["waited"])

    def spend(seconds, share, then):
        spent.update(now=spent["now"] + seconds, waited=spent["waited"] + share * seconds)
        then()

    with asyncio.Runner() as runner:
        monitor = LoopMonitor(runner.get_loop())
        monitor._beat()
        yield monitor, spend


def test_the_share_of_waiting_is_that_of_the_last_seconds(machine):
    monitor, spend = machine
    for share in (0.0, 0.8, 0.1):
        for _ in range(16):
            spend(0.25, share, monitor._beat)
        assert monitor.starved == pytest.approx(share)


@pytest.mark.parametrize(
    ("seconds", "share", "blamed"),
    [(3, 0.8, STARVATION), (3, 0.98, STARVATION), (3, 0.3, "other code on it"), (60, 0.8, "other code on it")],
)
def test_a_stall_of_mostly_waiting_blames_no_code_unless_that_has_run_for_long_itself(machine, seconds, share, blamed):
    monitor, spend = machine
    for _ in range(4 * seconds):
        spend(0.25, share, monitor._check)
    assert monitor.status().blocked_by == blamed
    monitor._beat()
    assert (monitor.status().blocked_by, monitor.status().blocking_node) == (blamed, None)


def test_a_starved_run_blames_no_node_alone_or_as_a_shard(monkeypatch):
    monkeypatch.setattr(loop_monitor, "seconds_without_processor", lambda _: 0.9 * SYSTEM_CLOCK.now())
    heavy = sw.Map("heavy", lambda _: sum(range(5000)))
    graph = sw.Graph("g", sw.Replay("numbers", itertools.count()) >> heavy >> sw.Count("out"))

    async def main():
        run = graph.start()
        await until(lambda: is_starved(run.status()) and run.status().bottleneck)
        status = run.status()
        await run.stop()
        return status

    status = asyncio.run(main())
    assert (status.bottleneck_why, status.bottleneck_node) == (STARVED.why, None)
    assert bottleneck(status).facts["cause"] == "starved process"
    workers = [ProcessStatus("host:1", None, 1.0, is_worker=True, starved=share) for share in (None, 0.1, 0.6)]
    assert combine(graph, {0: status}, processes=tuple(workers)).bottleneck_why == STARVED.why
    assert not is_starved(combine(graph, {0: status}, processes=tuple(workers[:2])))
