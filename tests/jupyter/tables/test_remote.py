"""The console of a run that is reached over HTTP: the same buttons, the same numbers, and what is said of its age."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from pathlib import Path

import pytest

from streamweave_lab import LocalRun
from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.http.client.remote_run import RemoteRun, attach
from streamweave_lab.jupyter import frames
from streamweave_lab.jupyter.console import Console
from streamweave_lab.jupyter.display import run_bundle
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.static_view import static_view
from tests.jupyter.runs import Limits, waiting
from tests.jupyter.test_controls import Desk
from tests.messages import mentions, wording
from tests.waiting import until

Pair = tuple[LocalRun, RemoteRun]


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Pair]:
    """A run in a thread, and the same over HTTP."""
    file = tmp_path / "limits.toml"
    file.write_text("schema_version = 1\nlimit = 20\n")
    here = waiting().start(Limits.load(file, environ={}), host="thread")
    with here.serve(token="a-token-to-be-asked-with") as server:
        far = attach(server.url, "a-token-to-be-asked-with")
        yield here, far
        far.detach()
    here.ask("stop").result(60)


def test_every_button_does_over_http_what_it_does_here(pair: Pair, tmp_path: Path) -> None:
    here, far = pair

    async def main() -> None:
        press = Desk(far).press
        assert (await press("pause"))["stage"] == "done"
        assert here.status().state == "paused"
        assert (await press("pause"))["stage"] == "done", "to press it again is no mistake"
        assert (await press("step"))["report"]["items"] == 0
        assert (await press("resume"))["stage"] == "done"
        assert (await press("checkpoint"))["reason"].endswith("pass store= to start")
        (tmp_path / "limits.toml").write_text("schema_version = 1\nlimit = 30\n")
        plan = (await press("reload-plan"))["report"]
        assert plan["changes"] == [{"field": "limit", "old": "20", "new": "30", "live": True}]
        (tmp_path / "limits.toml").write_text("schema_version = 1\nlimit = 31\n")
        assert (await press("reload-apply"))["report"]["changes"][0]["new"] == "31", "shown anew, not applied"
        assert here.config == Limits(limit=20)
        assert (await press("reload-apply"))["report"]["applied"] is True
        assert here.config == Limits(limit=31)
        drained = (await press("drain"))["report"]
        assert (drained["complete"], drained["dropped"]) == (True, {})
        assert far.status().state == here.status().state == "stopped"

    asyncio.run(main())


def test_what_a_button_asked_for_is_known_to_have_come_from_a_button(pair: Pair) -> None:
    here, _ = pair

    async def main() -> None:
        await Desk(here).press("pause")

    asyncio.run(main())
    assert [(e.event, e.by) for e in here.status().events][:1] == [("run.paused", "button")]


def test_the_console_follows_it_to_its_end_and_lets_it_go(pair: Pair) -> None:
    _, far = pair

    async def main() -> Console:
        console = Console(far)
        assert console.topology["url"] == far.url
        await far.stop()
        await until(lambda: console._run is None)
        return console

    assert asyncio.run(main()).present["summary"]["state"] == "stopped"


def test_its_text_does_not_depend_on_where_it_is_served(pair: Pair) -> None:
    here, far = pair
    assert run_bundle(far)[0]["text/plain"] == wording("a run in another process")
    assert run_bundle(here)[0]["text/html"] == run_bundle(far)[0]["text/html"]


def test_a_twin_and_the_words_say_how_old_a_status_is(pair: Pair) -> None:
    old = pair[1].status().model_copy(update={"stale_seconds": 75.4, "ready": False})
    assert frames.summary_message(summary_of(old))["stale"] == 75
    assert mentions(static_view(old), "the saved console of a running run")
    assert frames.summary_message(summary_of(pair[0].status()))["stale"] is None


def test_that_a_run_is_lost_and_found_is_told_though_no_number_moves(pair: Pair) -> None:
    known, feed = pair[1].status(), Feed()
    feed.viewers.note("page", True, 0.0)
    told = []
    for tick in range(120):  # half a minute, in whose middle nothing is heard for 15 s
        now = tick * 0.25
        stale = now - 7.5 if 10.0 <= now < 22.5 else None
        message = feed.next_message(known.model_copy(update={"stale_seconds": stale}), now)
        if message and "summary" in message[0]:
            told.append((now, message[0]["summary"]["stale"]))
    assert told == [(0.0, None), (10.0, 2), (10.5, 3), (11.5, 4), (12.5, 5), (22.5, None)], "the page counts on"
