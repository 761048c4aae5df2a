"""Records, earlier runs and restarts in the console and in reports."""

from __future__ import annotations

import asyncio
import shutil
from array import array
from pathlib import Path
from typing import Any

import httpx
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.jupyter.console import Console
from streamweave_lab.jupyter.frames import frame, layout
from streamweave_lab.recording.past import choose_moments, choose_runs
from tests.jupyter.runs import HOSTILE, Idle, finished, refuse_tens, waiting
from tests.jupyter.test_widget import Sent, customs, said_by_page, sent
from tests.recording.patience import be_patient
from tests.waiting import until

__all__ = ["sent"]

pytestmark = pytest.mark.usefixtures("patient_record")

TOKEN = "a-token-to-be-asked-with"


def failing(**how: Any) -> sw.Graph:
    return sw.Graph(
        "waiting", sw.Replay("source", [9, 7770]) >> sw.Map("check", refuse_tens) >> sw.Count("count"), **how
    )


def longer() -> sw.Graph:
    return sw.Graph("waiting", Idle("source") >> sw.Map("new", abs) >> sw.Map("step", abs) >> sw.Count("count"))


async def fail_in(store: Path, **how: Any) -> None:
    with pytest.raises(sw.errors.RunFailedError):
        await failing(**how).start(store=sw.FolderStore(store), resume=False).done()


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Its runs: one that failed, one that was killed, and one of a changed graph that was stopped."""
    first, copy = (tmp_path_factory.mktemp("past") / name for name in ("first", "copy"))

    async def main() -> None:
        await fail_in(first)
        run = waiting().start(store=sw.FolderStore(first), resume=False)
        await until(lambda: len(sw.read_record(first).runs) == 2)
        shutil.copytree(first, copy)  # what a killed process leaves
        await run.stop()
        run = longer().start(store=sw.FolderStore(copy), resume=False)
        await until(lambda: len(sw.read_record(copy).runs) == 3)
        await run.stop()

    with pytest.MonkeyPatch.context() as monkeypatch:
        be_patient(monkeypatch)
        asyncio.run(main())
    return copy


def test_a_killed_run_never_looks_as_if_it_still_ran(store: Path, tmp_path: Path) -> None:
    killed = sw.open_record(store, run=-2)
    assert (killed.status().state, killed.status().ready) == ("failed", False)
    assert "was killed or crashed" in str(killed.status())
    assert " running" not in str(killed.status())
    assert "nothing dropped" not in killed._repr_mimebundle_()[0]["text/html"]
    assert "was killed or crashed" in killed.explain().of("ready")[0].sentence
    assert Console(killed).present["summary"]["ending"]["word"] == "Killed"
    assert '<span class="state bad">Killed</span>' in killed.report(tmp_path / "killed.html").read_text()


def test_a_killed_run_and_a_failed_one_each_name_their_own_runbook(store: Path) -> None:
    shown = [Console(sw.open_record(store, run=number)).present["summary"]["incidents"] for number in (1, 2)]
    assert [each["runbook"] for (each,) in shown] == ["a_poison_item", "the_process_was_killed"]


def test_the_explanation_of_a_failed_run_has_the_line_and_the_item(store: Path) -> None:
    (ready,) = sw.open_record(store, run=1).explain().of("ready")
    assert "in refuse_tens; the item was" in ready.sentence


def test_after_a_restart_the_bad_endings_are_seen_first(store: Path, tmp_path: Path) -> None:
    record = sw.open_record(sw.read_record(store))
    assert [run.end.how for run in record.runs] == ["failed", "killed", "stopped"]
    assert [each.facts["cause"] for each in record.explain().of("previous")] == ["killed", "failed"]
    console = sw.console(record)
    assert [(run["word"], run["added"]) for run in console.present["earlier"]] == [
        ("Failed", ["new", "step"]), ("Killed", ["new"]),
    ]  # fmt: skip
    assert "in refuse_tens" in console.present["earlier"][0]["traceback"]
    assert len(console.history) % len(frame(record.status())) == 0
    page = record.report(tmp_path / "report.html").read_text()
    assert "The run before was killed" in page[: page.index("</header>")]
    assert "in refuse_tens" in page
    assert HOSTILE[:13] not in page + record._repr_mimebundle_()[0]["text/html"]


def test_a_run_is_chosen_by_its_number_or_from_the_end(store: Path) -> None:
    assert sw.open_record(store, run=1).status() == sw.open_record(str(store), "waiting", run=-3).status()
    for wrong in (0, 4, -4, "1", True):
        with pytest.raises(ValueError, match="the record has the runs 1 to 3"):
            sw.open_record(store, run=wrong)
    with pytest.raises(StateError, match="not of 'other'"):
        sw.open_record(sw.read_record(store), "other")


def test_the_record_of_a_living_run_is_stale_and_no_failure(tmp_path: Path) -> None:
    async def main() -> None:
        await fail_in(tmp_path)
        run = waiting().start(store=sw.FolderStore(tmp_path), resume=False)
        await until(lambda: len(sw.read_record(tmp_path).runs) == 2)
        record = sw.open_record(tmp_path)
        assert (record.status().ready, record.status().causes) == (False, ("no_news",))
        console = Console(record)
        assert (console.present["recorded"]["is_bad"], console._controls) == (False, None)
        await run.stop()

    asyncio.run(main())


def test_the_past_is_behind_the_token_and_redacted(tmp_path: Path) -> None:
    asyncio.run(fail_in(tmp_path, redact=lambda _port, _item: "hidden"))
    run = waiting().start(store=sw.FolderStore(tmp_path), resume=False, host="thread")
    with run.serve(token=TOKEN) as server, httpx.Client(base_url=server.url, trust_env=False, timeout=60) as http:
        assert http.get("/past").status_code == 401
        asyncio.run(until(lambda: run.status().previous_run))
        before = http.get("/past", headers={"Authorization": f"Bearer {TOKEN}"}).json()["runs"][0]
    run.ask("stop").result(60)
    assert (before["end"]["how"], before["end"]["item"]) == ("failed", "hidden")
    assert {event["item"] for event in before["last"]["events"]} == {None, "hidden"}


def presents(sent: Sent) -> list[dict[str, Any]]:
    return [each["present"] for each in customs(sent) if each.get("present", {}).get("earlier")]


def test_a_live_console_says_how_the_run_before_ended(sent: Sent, tmp_path: Path) -> None:
    async def main() -> None:
        await fail_in(tmp_path)
        run = waiting().start(store=sw.FolderStore(tmp_path), resume=False)
        said_by_page(Console(run), do="see", page="a", visible=True)
        await until(lambda: presents(sent))
        await run.stop()

    asyncio.run(main())
    assert presents(sent)[0]["earlier"][0]["outcome"].startswith("failed at ")


@pytest.mark.parametrize("word", ["Lost", "Stopped"])
def test_an_attached_console_goes_on_with_the_next_process_and_its_changed_graph(sent: Sent, word: str) -> None:
    async def main() -> None:
        first = waiting().start()
        await first.started()
        with first.serve(token=TOKEN) as server:
            far = sw.attach(server.url, TOKEN, timeout=60)
            console = Console(far)
            said_by_page(console, do="see", page="a", visible=True)
            await until(lambda: len(console._feed.history))
            if word == "Stopped":
                await far.stop()
        await first.stop()
        second = longer().start()
        with second.serve(port=int(server.url.rpartition(":")[2]), token=TOKEN):
            await until(lambda: presents(sent))
            said_by_page(console, do="pause", id="1")
            await until(lambda: second.status().state == "paused")
        assert far.settled == (word == "Stopped")
        console._run.detach()
        await second.stop()

    asyncio.run(main())
    present = presents(sent)[0]
    assert [(run["word"], run["added"]) for run in present["earlier"]] == [(word, ["new"])]
    assert [node["name"] for node in present["shape"]["nodes"]] == ["source", "new", "step", "count"]


def test_the_layout_names_each_number_of_a_frame() -> None:
    status = finished().status()
    numbers, places = array("d", frame(status)), layout(status)
    assert len(places) == len(numbers)
    assert (numbers[places["check", "errors"]], numbers[places["check", "out", "sent"]]) == (10, 90)


def test_a_loop_of_crashes_does_not_hide_the_long_run_before_it() -> None:
    assert choose_runs([1.0, 9000.0, *[1.0] * 98], 4) == [1, 97, 98, 99]


def test_of_a_long_run_the_moments_before_its_end_are_closest() -> None:
    [chosen] = choose_moments([range(86_400)], 1500)
    assert len(chosen) <= 1500
    assert (chosen[0], chosen[-30:]) == (0, [*range(86_370, 86_400)])
