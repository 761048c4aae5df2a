"""What a page is answered when it asks for the timeline or for a moment, of every kind of run."""

from __future__ import annotations

import asyncio
import gc
import weakref
from itertools import count
from pathlib import Path
from typing import Any

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.jupyter.console import Console
from streamweave_lab.jupyter.frames import events, frame
from streamweave_lab.recording import points, recorder
from streamweave_lab.status.document import EventStatus
from tests.jupyter.incidents import incident
from tests.jupyter.runs import Limits, finished, sieve
from tests.jupyter.test_past import TOKEN, fail_in
from tests.jupyter.test_widget import Sent, customs, said_by_page, sent
from tests.recording import night
from tests.waiting import until

__all__ = ["sent"]

pytestmark = pytest.mark.usefixtures("patient_record")
_ids = count()


@pytest.fixture(autouse=True)
def _hurried(monkeypatch: pytest.MonkeyPatch) -> None:
    for module, name in [(recorder, "SAMPLE"), (recorder, "BEHIND"), (points, "_SHORTEST")]:
        monkeypatch.setattr(module, f"{name}_SECONDS", getattr(module, f"{name}_SECONDS") / 50)


async def answer(console: Console, sent: Sent, verb: str, **more: Any) -> dict[str, Any]:
    asked = str(next(_ids))
    said_by_page(console, do=verb, id=asked, **more)
    await until(lambda: any(each.get("answer") == asked for each in customs(sent)))
    return next(each for each in customs(sent) if each.get("answer") == asked)


def endless() -> sw.Graph:
    return sw.Graph("waiting", sw.Replay("source", range(10**9), every=0.002) >> sw.Count("count"))


async def watched(run: Any) -> Console:
    """Return the console of a run, once a page has shown it for some points."""
    console = Console(run)
    said_by_page(console, do="see", page="a", visible=True)
    await until(lambda: (recent := run._recording.recent()) and len(recent._points()) > 3)
    return console


@pytest.mark.parametrize("has_store", [False, True])
def test_the_timeline_and_its_moments_outlive_the_run_without_keeping_it(
    sent: Sent, tmp_path: Path, has_store: bool
) -> None:
    async def main() -> None:
        run = endless().start(Limits(), **{"store": sw.FolderStore(tmp_path)} if has_store else {})
        console = await watched(run)
        await run.configure(limit=40)
        await run.drain()  # a stop has another outcome if it meets an item in flight
        await until(lambda: console._run is None)
        gone = weakref.ref(run.execution)
        del run
        await until(lambda: (gc.collect(), gone())[1] is None)
        timeline = (await answer(console, sent, "timeline"))["timeline"]
        assert [each["change"][:14] for each in timeline["edits"]] == ["limit: 10 → 40"]
        assert [each["outcome"][:11] for each in timeline["runs"]] == ["was drained"]
        times = timeline["points"]["at"]
        assert (times == sorted(times), max(timeline["points"]["rate"]) > 0) == (True, True)
        visit = (await answer(console, sent, "moment", at=0))["visit"]
        assert visit["summary"]["state"] in ("starting", "running")
        assert "config.applied" not in [each["event"] for each in visit["events"]]

    asyncio.run(main())


def test_a_moment_of_an_earlier_graph_comes_in_the_layout_of_the_present_one(sent: Sent, tmp_path: Path) -> None:
    async def main() -> None:
        await fail_in(tmp_path)
        failed_at = sw.read_record(tmp_path).runs[0].times[-1]
        run = endless().start(store=sw.FolderStore(tmp_path), resume=False)
        console = await watched(run)
        runs = (await answer(console, sent, "timeline"))["timeline"]["runs"]
        assert [(each["number"], each["is_bad"], each["at"] is None) for each in runs] == [
            (1, True, False),
            (2, False, True),
        ]
        assert (await answer(console, sent, "moment", at=failed_at))["visit"]["summary"]["state"] == "failed"
        (frames,) = next(buffers for data, buffers in sent if "visit" in data.get("content", {}))
        assert len(frames) % len(frame(run.status())) == 0
        await run.stop()

    asyncio.run(main())


def test_a_run_that_resumes_without_a_store_keeps_the_night_of_the_one_before(sent: Sent) -> None:
    async def main() -> None:
        first = endless().start(replace="suspend")
        console = await watched(first)
        second = endless().start(replace="suspend", resume=True)
        await until(lambda: console._run is second)
        newer = await watched(second)
        runs = (await answer(newer, sent, "timeline"))["timeline"]["runs"]
        assert [each["started_at"] for each in runs] == [first.status().started_at, second.status().started_at]
        await second.stop()

    asyncio.run(main())


def test_the_open_incidents_of_the_run_before_have_ended_with_it() -> None:
    console = Console(run := finished())
    console._feed.take_earlier(console._feed.runs(), [incident("refused items", "check", "it refuses")])
    assert [each.ended for each in console._feed.earlier_incidents] == [run.status().taken_at]


def test_an_attached_run_is_asked_until_its_process_has_ended(sent: Sent) -> None:
    async def main() -> None:
        run = endless().start()
        await run.started()
        with run.serve(token=TOKEN) as server:
            await until(lambda: len(run._recording.recent()._points()) > 3)
            console = Console(far := sw.attach(server.url, TOKEN, timeout=60))
            assert len((await answer(console, sent, "timeline"))["timeline"]["points"]["at"]) > 0
            assert (await answer(console, sent, "moment", at=0, incident="a&b"))["visit"]["summary"]["started"]
            await far.stop()
            await until(lambda: far.settled)
            assert "sw.open_record" in (await answer(console, sent, "moment", at=0))["reason"]

    asyncio.run(main())


def test_the_routes_need_the_token_and_a_time() -> None:
    run = sieve(iter(int, 1)).start(Limits(), host="thread")
    with run.serve(token=TOKEN) as server, httpx.Client(base_url=server.url, trust_env=False, timeout=60) as http:
        assert [http.get(path).status_code for path in ("/timeline", "/moment?at=1")] == [401, 401]
        http.headers["Authorization"] = f"Bearer {TOKEN}"
        for wrong in ("", "?at=nan", "?at=inf", "?at=03:00"):
            assert "seconds since 1970" in http.get(f"/moment{wrong}").json()["detail"]
        assert http.get("/moment?at=1").json()["last"]["graph"] == "sieve"
    run.ask("stop").result(60)


def test_a_record_is_asked_like_a_run_and_lists_all_its_incidents(sent: Sent, tmp_path: Path) -> None:
    async def main() -> None:
        console = Console(sw.open_record(night.record_two_days(tmp_path / "store")))
        assert [each["id"] for each in console.present["ended_incidents"]] == ["b2", "a1"]
        assert max((await answer(console, sent, "timeline"))["timeline"]["points"]["peak_rate"]) == night.PEAK
        visit = (await answer(console, sent, "moment", at=night.MONDAY, incident="a1"))["visit"]
        assert [each["node"] for each in visit["summary"]["incidents"]] == ["read"]

    asyncio.run(main())


def test_a_run_without_a_record_says_so(sent: Sent) -> None:
    async def main() -> None:
        assert "keeps no record" in (await answer(console, sent, "timeline"))["reason"]

    console = Console(finished())
    asyncio.run(main())


def test_only_repetitions_of_an_event_become_one_entry() -> None:
    def times(*told: tuple[str, str]) -> list[int]:
        made = (EventStatus(at=1.0, event=event, level="info", message=text, node="a") for event, text in told)
        return [each["times"] for each in events(made)]

    assert times(("finding.began", "old"), ("finding.began", "behind"), ("finding.began", "old")) == [1, 1, 1]
    assert times(("incident.began", "old"), ("incident.began", "old")) == [1, 1]
    assert times(("node.restarted", "a"), ("node.restarted", "b"), ("node.restarted", "a")) == [2, 1]
    assert times(("node.item_refused", "1"), ("node.item_refused", "2")) == [2]
