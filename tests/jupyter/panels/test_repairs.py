"""The requests with which a page repairs a run. tests/browser/test_repair.py presses the buttons."""

import asyncio
import gc
import json
from itertools import count

import pytest

import streamweave_lab as sw
from streamweave_lab.jupyter.panels.repairs import Repairs
from streamweave_lab.jupyter.panels.settings import SettingsPanel
from streamweave_lab.jupyter.panels.settings_reader import reader_of
from streamweave_lab.recording.timeline import timeline_of
from streamweave_lab.status.findings import action_of

PRICES = ["1", "2,5", "3", None, "4,5"]


class Page:
    def __init__(self, run):
        self.answers, self.ids, self.new_runs, self.queued = asyncio.Queue(), count(), [], []
        given = run, asyncio.get_running_loop(), self.receive
        self.services = Repairs(*given, self.new_runs.append), SettingsPanel(*given)

    def receive(self, content):
        if content["stage"] == "queued":
            self.queued.append(content["answer"])
        else:
            self.answers.put_nowait(json.loads(json.dumps(content, allow_nan=False)))

    def send(self, verb, **fields):
        service = next(each for each in self.services if verb in each.verbs)
        service.handle({"do": verb, "id": next(self.ids), "dead_letters": "dead", **fields})

    async def ask(self, verb, **fields):
        self.send(verb, **fields)
        return await asyncio.wait_for(self.answers.get(), 120)


def with_commas(text):
    return float(text.replace(",", "."))


def shop(function, *, is_endless=False):
    prices = sw.Replay("prices", PRICES + ["0"] * 10_000, every=0.01) if is_endless else sw.Replay("prices", PRICES)
    parse = sw.Map("parse", function)
    return sw.Graph("shop", prices >> parse >> sw.Collect("out"), parse.error >> sw.DeadLetters("dead"))


async def with_letters(**options):
    run = shop(float, is_endless=True).start(**options)
    await run.tap("parse.out", 3)
    return run


def test_a_finished_run_is_resumed_and_the_record_keeps_its_repairs(tmp_path):
    async def main():
        await shop(float).start(store=tmp_path).done()
        run = shop(with_commas).start(store=tmp_path, resume=True)
        await run.done()
        first = Page(run)
        report = (await first.ask("reprocess"))["report"]
        assert [report[name] for name in ("given", "failed_again", "stayed", "has_resumed")] == [3, 1, 0, True]
        await sw.runs()["shop"].done()
        gc.collect()
        assert sw.runs()["shop"]["out"].items == [1, 3, 2.5, 4.5]
        assert "a newer run" in (await first.ask("reprocess"))["reason"]
        report = (await Page(sw.runs()["shop"]).ask("discard"))["report"]
        assert report["message"] == "discarded 1 dead letter of dead; none left"
        await sw.runs()["shop"].done()

    asyncio.run(main())
    assert [*map(action_of, timeline_of(sw.read_record(tmp_path)).edits)] == [None, "reprocess", "discard"]


@pytest.mark.parametrize("has_store", [True, False])
def test_no_click_starts_a_drained_run_or_one_without_a_store(tmp_path, has_store):
    async def main():
        run = await with_letters(store=tmp_path) if has_store else shop(float).start()
        await (run.drain() if has_store else run.done())
        assert "has ended, so it cannot be repaired" in (await Page(run).ask("reprocess"))["reason"]
        assert sw.runs()["shop"] is run

    asyncio.run(main())


def test_a_request_is_queued_at_once_and_refused_if_its_run_cannot_be_started_again(tmp_path):
    kept = [shop(float).run_to_end(store=tmp_path)]

    async def main():
        page = Page(kept[0])
        assert "has ended, so it cannot be repaired" in (await page.ask("reprocess"))["reason"]
        for service in page.services:
            service.end()  # as a console does
        kept.clear()
        gc.collect()
        page.send("reprocess")
        assert page.queued == ["0", "1"]
        assert "no variable has it" in (await page.answers.get())["reason"]

    asyncio.run(main())


def test_a_request_that_arrives_twice_takes_its_own_group_once():
    async def main():
        run = await with_letters()
        page = Page(run)
        page.send("reprocess", id="same", node="parse", error="TypeError")
        report = (await page.ask("reprocess", id="same", node="parse", error="TypeError"))["report"]
        assert (report["given"], report["has_resumed"]) == (1, False)
        assert (await page.ask("discard", error="ValueError"))["report"]["message"].startswith("discarded 2")
        assert [failure.item for failure in run["dead"].items] == [None]
        repairs = [event for event in run.status().events if action_of(event)]
        assert [event.by.endswith("console") for event in repairs] == [True, True]
        assert "makes no calls" in (await page.ask("set_aside", node="parse"))["reason"]
        await run.stop()

    asyncio.run(main())


def test_a_page_sees_the_plan_before_its_run_goes_back(tmp_path):
    async def main():
        run = await with_letters(store=tmp_path)
        await run.savepoint("monday")
        page = Page(run)
        assert (await page.ask("back-plan", place="monday"))["report"]["sources"][0]["node"] == "prices"
        assert "no place 'sunday'" in (await page.ask("go_back", place="sunday"))["reason"]
        assert sw.runs()["shop"] is run
        await page.ask("go_back", place="monday")
        assert page.new_runs == [sw.runs()["shop"]] != [run]
        await page.new_runs[0].stop()

    asyncio.run(main())


def test_a_preview_takes_the_fields_of_the_form_and_sends_cells_by_name():
    async def main():
        numbers = sw.Replay("numbers", ({"n": n % 2} for n in count()), every=0.0001)
        large = sw.Filter("large", sw.col("n") >= sw.setting("least", 0))
        run = sw.Graph("tried", numbers >> large >> sw.Count("out")).start()
        await run.tap("large.out", 1)
        page = Page(run)
        every = next(each.name for each in reader_of(run).read().form.settings if each.node)
        preview = (await page.ask("settings-preview", entered={"least": "1", every: "2s"}))["preview"]
        assert preview["notes"][0].startswith("numbers.every has no effect")
        removed = preview["sinks"]["out"]["rows"]["removed"]
        assert removed["first"][0]["cells"] == [{"name": "n", "text": "0", "is_number": True}]
        assert [*(await page.ask("settings-preview", entered={"least": "many"}))["problems"]] == ["least"]
        assert run.status().config.version == 1
        await run.stop()

    asyncio.run(main())


@pytest.mark.systems
def test_without_the_present_token_nothing_is_repaired_or_previewed():
    async def main():
        run = await with_letters()
        with run.serve() as server:
            attached = sw.attach(server.url, server.token)
        with run.serve(port=int(server.url.rpartition(":")[2])):  # it has another token
            page = Page(attached)
            for verb in ("reprocess", "discard", "set_aside", "back-plan", "settings-preview"):
                answer = await page.ask(verb, node="parse", place="monday", entered={})
                assert "refuses the token" in answer["reason"]
        assert len(run["dead"].items) == 3
        attached.detach()
        await run.stop()

    asyncio.run(main())
