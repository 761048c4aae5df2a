"""A service that suspends at SIGTERM keeps its windows open, also if the signal comes while its workers start."""

import asyncio
import signal

import streamweave_lab as sw
from streamweave_lab.cli.service.signals import handle_signals
from streamweave_lab.cluster import dask
from streamweave_lab.connectors import JSONLines
from streamweave_lab.status.ending import how_ended
from tests.slips.operating import WorkerInThisProcess
from tests.waiting import until


class WorkerThatIsLate(WorkerInThisProcess):
    may_come = False

    async def connect(self):
        await until(lambda: self.may_come)


def test_sigterm_suspends_a_run_whose_workers_are_still_starting(tmp_path, monkeypatch):
    monkeypatch.setattr(dask, "OwnWorkers", WorkerThatIsLate)
    (tmp_path / "in.jsonl").write_text('{"at": 1}\n')
    rows = JSONLines("rows", tmp_path / "in.jsonl", follow=True, time="at")
    graph = sw.Graph("late", rows >> sw.Window("hours", sw.count(), sw.Tumbling("1h")) >> sw.Count("results"))

    async def main():
        run = graph.start(workers=1, shards=1, store=sw.SqliteStore(tmp_path / "state.db"))
        with handle_signals(run, 60.0, lambda _: monkeypatch.setattr(WorkerThatIsLate, "may_come", True), 0, "suspend"):
            signal.raise_signal(signal.SIGTERM)
            await run.over()
        return run.status()

    assert how_ended(asyncio.run(main())) == "suspended"
