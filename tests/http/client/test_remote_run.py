"""A run of another process does what a run of this one does. The process is real, and so is its server."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

import streamweave_lab as sw
from streamweave_lab import Run
from streamweave_lab.engine.reports import Drained
from streamweave_lab.errors import (
    NotHereError,
    RunFailedError,
    StateError,
    UnreachableError,
)
from streamweave_lab.http.client.attached import attached
from streamweave_lab.http.client.remote_run import attach
from tests.http.helpers import TOKEN, Process
from tests.messages import wording
from tests.waiting import wait_until

if TYPE_CHECKING:
    from streamweave_lab.http.client.remote_run import RemoteRun


@pytest.fixture
def run(shared: Process) -> RemoteRun:
    return shared.attach()


def test_it_is_a_run_and_its_status_goes_on(run: RemoteRun) -> None:
    assert isinstance(run, Run)
    assert repr(run) == f"<Run of 'ticking' at {run.url}: 3 nodes, 2 edges>"
    before = run.status()
    assert (before.state, before.ready, before.stale_seconds) == ("running", True, None)
    wait_until(lambda: run.status().node("board").items_in["in"] > before.node("board").items_in["in"] + 20)


def test_a_profile_names_a_line_of_the_other_process(run: RemoteRun) -> None:
    first = asyncio.run(run.profile("ticks", 0.5)).lines[0]
    assert (first.file, first.text, first.waits) == ("served.py", "await asyncio.sleep(0.005)", True)


def test_what_cannot_be_sent_or_done_there_is_refused_with_the_remedy(run: RemoteRun) -> None:
    async def main() -> None:
        with pytest.raises(StateError, match=wording("no checkpoint without a store")):
            await run.checkpoint()
        with pytest.raises(TypeError, match=r"such as run.configure\(limit=3\)"):
            await run.configure(sw.Config())

    asyncio.run(main())


@pytest.mark.long
def test_a_drain_gives_its_account_and_the_end_is_known_though_the_process_is_gone(process: Process) -> None:
    run = process.attach()
    ends: list[str] = []
    run.on_end(lambda: ends.append("ended"))
    events: list[str] = []
    run.observe(lambda event: events.append(event.event))

    async def main() -> tuple[Drained, sw.Status]:
        return await run.drain(timeout=60), await run.done()

    drained, status = asyncio.run(main())
    assert (drained.complete, drained.dropped) == (True, {})
    assert status.state == "stopped"
    assert run.settled
    assert process.end() == 0
    assert run.status() == status, "it does not grow stale: nothing will change any more"
    assert events == ["run.draining", "run.drained"]
    assert ends == ["ended"]


def test_a_node_without_a_table_is_in_the_other_process_and_it_says_what_to_do_instead(run: RemoteRun) -> None:
    with pytest.raises(NotHereError, match=r"has no table: .* await run.tap\('double.\*'\)"):
        run["double"]
    with pytest.raises(KeyError, match=wording("no node bord")):
        run["bord"]


def test_it_is_found_by_name_until_it_is_detached(shared: Process, run: RemoteRun) -> None:
    assert attached()["ticking"] is run
    assert attached(taken_names=["ticking"]) == {f"ticking@127.0.0.1:{shared.port}": run}
    run.detach()
    assert attached() == {}
    assert run.status().reasons == (wording("no news after a detach"),)
    with pytest.raises(UnreachableError, match=wording("has been detached: it was not asked to stop")):
        run.ask("stop").result(30)


def test_a_run_that_fails_tells_which_node_and_why() -> None:
    broken = sw.Graph("broken", sw.Replay("numbers", [1, 0]) >> sw.Map("invert", lambda n: 1 / n) >> sw.Count("end"))
    local = broken.start(host="thread")
    with local.serve(token=TOKEN) as server:
        run = attach(server.url, TOKEN)
        with pytest.raises(RunFailedError, match=wording("invert divided by zero")):
            asyncio.run(run.done())


def test_a_loop_that_is_blocked_does_not_keep_the_status_from_being_heard() -> None:
    async def main() -> None:
        local = sw.Graph("here", sw.Replay("one", iter(int, 1)) >> sw.Count("count")).start()
        with local.serve(token=TOKEN) as server:
            run = attach(server.url, TOKEN)  # blocks the loop on which the run itself lives
            assert run.status().state == "running"
            await run.stop()
            assert local.settled

    asyncio.run(main())


class Unkept(sw.Count):
    """Returns a snapshot that no store can keep."""

    def snapshot(self) -> Any:
        return object()


class Endless(sw.Source[int]):
    def poll(self, limit: int) -> Any:
        return sw.Wait(1)


@pytest.mark.parametrize("kept", [True, False])
def test_done_fails_if_the_last_checkpoint_was_not_written(kept: bool, tmp_path: Path) -> None:
    end = sw.Count("end") if kept else Unkept("end")
    run = sw.Graph("unkept", Endless("n") >> end).start(host="thread", store=sw.SqliteStore(tmp_path / "state.db"))

    async def drained(remote: Any) -> str:
        await remote.drain()
        return str((await remote.done()).state)

    with run.serve(port=0, token=TOKEN) as server:
        remote = sw.attach(f"http://127.0.0.1:{server.port}", TOKEN)
        if kept:
            assert asyncio.run(drained(remote)) == "stopped"
        else:
            with pytest.raises(RunFailedError, match=wording("the last checkpoint was not written")):
                asyncio.run(drained(remote))
        remote.detach()
