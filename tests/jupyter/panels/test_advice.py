"""The buttons of advice: what the kernel offers, changes, measures and undoes. Most runs are in virtual time."""

import asyncio
import json
import re
from itertools import count
from urllib.parse import urlsplit

import pytest

import streamweave_lab as sw
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.panels import advice
from streamweave_lab.jupyter.panels.advice import Adviser
from streamweave_lab.jupyter.static_view import picture, static_view
from streamweave_lab.testing.loop import run_virtual
from tests.jupyter.runs import Limits
from tests.jupyter.slow import orders, refusing
from tests.waiting import until


@pytest.fixture(autouse=True)
def _time_of_the_loop(monkeypatch):
    class LoopClock:
        def now(self):
            return asyncio.get_running_loop().time()

    monkeypatch.setattr(advice, "SYSTEM_CLOCK", LoopClock())


class Page:
    """Asks as a browser does, and has the rows that it was last sent."""

    def __init__(self, run):
        self.feed, self.rows, self.messages = Feed(), [], 0
        self.answers, self.ids = asyncio.Queue(), count()
        self.adviser = Adviser(run, asyncio.get_running_loop(), self.receive, self.feed)

    def receive(self, content):
        content = json.loads(json.dumps(content, allow_nan=False))
        self.messages += 1
        if "advice" in content:
            self.rows = content["advice"]
        else:
            self.answers.put_nowait(content)

    @property
    def stages(self):
        return [row["stage"] for row in self.rows]

    async def watch(self, seconds):
        for _ in range(4 * seconds):
            self.adviser.updates()
            await asyncio.sleep(0.25)

    async def until(self, stage):
        await until(lambda: stage in self.stages, every=1, pause=self.watch)
        return self.rows[self.stages.index(stage)]

    async def press(self, verb, row):
        """Return why it was refused, or None."""
        self.adviser.handle({"do": f"advice-{verb}", "id": next(self.ids), "row": row["row"], "tuning": row["tuning"]})
        return (await self.answers.get()).get("reason")


def concurrency(run):
    return run.status().tunable["tax"]["concurrency"]


def virtually(test):
    """Run a coroutine function as a test, in virtual time."""
    return lambda: run_virtual(test())


@virtually
async def test_a_healthy_run_costs_no_message():
    run = orders(concurrency=64).start()
    page = Page(run)
    await page.watch(20)
    assert page.messages == 0
    await run.stop()


@virtually
async def test_an_offer_is_taken_once_measured_without_a_page_and_kept_after_the_end():
    run = orders().start()
    page = Page(run)
    offer = await page.until("offer")
    assert (concurrency(run), run.status().config) == (4, None)  # nothing changes by itself
    assert "Advice: tune tax to concurrency=" in picture(run.status())
    assert await asyncio.gather(page.press("apply", offer), page.press("apply", offer)) == [None, None]
    assert await page.press("apply", offer) is None
    tuned = offer["tuning"]["tax"]["concurrency"]
    assert (concurrency(run), len(run.history), page.stages) == (tuned, 2, ["measuring"])
    assert run.history.versions[0].who.endswith("console")
    assert run.history.versions[0].why == f"advice: {offer['why']}"
    await asyncio.sleep(20)
    (row,) = page.rows
    assert (row["stage"], row["change"]) == ("helped", f"concurrency 4 → {tuned}")
    assert row["figure"].startswith("items a second 8 → ")
    await run.stop()
    page.adviser.end()
    assert page.feed.everything(run.status())["present"]["advice"] == [row]
    assert re.findall("(?i)tuned[^<]*", static_view(run.status())) == [f"Tuned: tax concurrency={tuned}"]
    assert await page.press("undo", row) == "the run has ended"


@virtually
async def test_a_change_that_does_not_help_says_so_and_is_not_offered_again_after_undo():
    run = orders(served_at_once=4).start()
    page = Page(run)
    await page.press("apply", await page.until("offer"))
    row = await page.until("failed")
    assert row["verdict"] == "did not help"
    assert await asyncio.gather(page.press("undo", row), page.press("undo", row)) == [None, None]
    await page.watch(30)
    assert (concurrency(run), page.stages, run.history.versions[0].restores) == (4, ["undone"], 1)
    await page.press("dismiss", row)
    assert page.rows == []
    await run.stop()


@virtually
async def test_a_change_that_makes_calls_fail_is_taken_back_and_not_offered_again():
    run = refusing().start()
    page = Page(run)
    offer = await page.until("offer")
    assert await page.press("apply", offer) is None
    await page.watch(30)
    (row,) = page.rows
    assert (offer["warning"], row["stage"], row["verdict"], concurrency(run)) == ("", "taken-back", "made it worse", 4)
    assert "taken back: tax refuses" in row["sentence"]
    await run.stop()


@virtually
async def test_undo_leaves_later_changes_alone_and_is_refused_if_one_has_replaced_it():
    run = orders().start(Limits())
    page = Page(run)
    await page.press("apply", await page.until("offer"))
    row = await page.until("helped")
    await run.tune("tax", concurrency=50)
    assert "not in force" in await page.press("undo", row)
    assert page.rows[0]["verdict"] == "changed again since, to concurrency 50"
    await run.rollback()
    await run.configure(limit=20)
    assert await page.press("undo", row) is None
    assert (concurrency(run), run.config.limit) == (4, 20)
    await page.until("offer")
    assert page.stages == ["offer"]  # in the place of the row that was undone
    await run.stop()


@pytest.mark.parametrize("origin", ["code", "file", "runtime", "restored"])
def test_undo_after_another_change_gives_the_argument_back_to_where_it_came_from(tmp_path, origin):
    file = tmp_path / "limits.toml"
    file.write_text("" if origin == "code" else "[tune.tax]\nconcurrency = 3")

    async def main():
        run = orders().start(Limits.load(file))
        if origin in ("runtime", "restored"):
            await run.tune("tax", concurrency=5)
        if origin == "restored":
            await run.tune("tax", concurrency=1)
            await run.rollback()
        page, before = Page(run), concurrency(run)
        await page.press("apply", await page.until("offer"))
        row = await page.until("helped")
        await run.configure(limit=20)
        assert await page.press("undo", row) is None
        assert concurrency(run) == before
        file.write_text("[tune.tax]\nconcurrency = 9")
        await run.reload()
        assert concurrency(run) == (9 if origin in ("code", "file") else 5)
        assert (await run.tune("tax", concurrency="default")).applied
        assert (concurrency(run), run.config.limit) == (9, 20)
        assert "no node 'tux'" in (await run.tune("tux", concurrency="default")).refused[0]
        await run.stop()

    run_virtual(main())


@virtually
async def test_a_press_that_is_stale_wrong_or_untimely_changes_nothing():
    run = orders().start()
    page = Page(run)
    offer = await page.until("offer")
    assert "has changed meanwhile" in await page.press("apply", offer | {"tuning": {"tax": {"concurrency": 999}}})
    await run.pause()
    assert "paused" in await page.press("apply", offer)
    assert (concurrency(run), page.stages) == (4, ["offer"])
    await run.resume()
    await run.tune("tax", concurrency=5)
    assert await page.press("apply", offer) == "the run no longer gives this advice"
    assert concurrency(run) == 5
    await run.stop()


@virtually
async def test_a_dismissed_offer_stays_away():
    run = orders().start()
    page = Page(run)
    await page.press("dismiss", await page.until("offer"))
    await page.watch(20)
    assert page.rows == []
    await run.stop()


@pytest.mark.long
@pytest.mark.systems
@pytest.mark.parametrize("kind", ["thread", "remote", "cluster"])
def test_advice_is_taken_and_undone_on_every_kind_of_run(kind):
    async def main():
        run = orders(seconds=0.1).start(**{"thread": {"host": "thread"}, "cluster": {"workers": 2}}.get(kind, {}))
        server = run.serve() if kind == "remote" else None
        shown = sw.attach(server.url, server.token) if server else run
        try:
            page = Page(shown)
            offer = await page.until("offer")
            assert await page.press("apply", offer) is None
            row = await page.until("helped")
            assert concurrency(run) == offer["tuning"]["tax"]["concurrency"]
            await shown.tune("tax", timeout=30)
            await page.watch(2)
            assert await page.press("undo", row) is None
            await page.until("undone")
            assert concurrency(run) == 4
            assert run.status().config.values["tune"] == {"tax": {"timeout": 30}}
        finally:
            await run.stop()
            if server:
                shown.detach()
                server.close()

    asyncio.run(main())


@pytest.mark.long
@pytest.mark.systems
def test_without_the_right_token_a_press_is_refused_with_the_reason():
    async def main():
        run = orders(seconds=0.1).start()
        server = run.serve()
        attached = sw.attach(server.url, server.token)
        try:
            page = Page(attached)
            offer = await page.until("offer")
            server.close()
            server = run.serve(port=urlsplit(server.url).port)  # with a new token
            assert "token" in await page.press("apply", offer)
            assert (concurrency(run), page.stages) == (4, ["offer"])
        finally:
            await run.stop()
            attached.detach()
            server.close()

    asyncio.run(main())
