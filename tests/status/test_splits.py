"""What the Status and everything that reads it say about a source in splits."""

from __future__ import annotations

import asyncio
import json
from contextlib import ExitStack
from math import inf
from typing import Any

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.cluster.spread import plan_spread
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.engine.snapshot import read_counters
from streamweave_lab.graph.split_facts import SplitFacts
from streamweave_lab.http.server import serve
from streamweave_lab.jupyter.drawer import DrawerService
from streamweave_lab.jupyter.findings import marks
from streamweave_lab.jupyter.frames import summary
from streamweave_lab.jupyter.static_view import picture
from streamweave_lab.ops.prometheus import exposition, registry
from streamweave_lab.status.combined import combine, nodes_of_shard
from streamweave_lab.status.explain import Explanation, explain
from streamweave_lab.testing.loop import run_virtual
from tests.cli.test_diagnosis_shown import drawn
from tests.http.helpers import TOKEN
from tests.jupyter.test_drawer import until
from tests.status.in_splits import AHEAD, QUIET, READING, InParts, InSplits, many

OPEN = {"do": "drawer", "id": "1", "view": "v", "turn": 1, "splits": "logs"}


def counted(*sources: sw.Source[Any]) -> sw.Graph:
    """Return a graph whose items cross from shard to shard, and wait in a window."""
    window = sw.Window("hours", sw.count(), sw.Tumbling(seconds=3600), key=lambda time: int(time) % 5)
    return sw.Graph("g", *(source >> window for source in sources), window >> sw.Count("done"))


def seen(graph: sw.Graph, *, after: float = 5, shards: int = 0, config: sw.Config | None = None) -> sw.Status:
    async def alone() -> sw.Status:
        run = graph.start(config)
        await asyncio.sleep(after)
        status = run.status()
        await run.stop()
        return status

    async def divided() -> sw.Status:
        cluster = VirtualShards(plan := plan_spread(graph, shards), None, adapts=True)
        task = asyncio.create_task(cluster.run())
        await asyncio.sleep(after)
        status = combine(plan.graph, {n: run.status() for n, run in cluster.runs.items()}, places=plan.places)
        task.cancel()
        return status

    return run_virtual(divided() if shards else alone())


def frontier(status: sw.Status) -> Explanation:
    return explain(status).of("frontier")[0]


def test_a_source_counts_all_its_splits_and_lists_twenty() -> None:
    status = seen(counted(InSplits(QUIET, *many(9999))))
    splits = status.node("logs").splits
    assert (splits.counts, len(splits.listed), splits.holder.name) == ({"quiet": 1, "unopened": 9999}, 20, "old.log")
    assert status.node("hours").splits is None
    assert sw.Status.model_validate_json(status.model_dump_json()).node("logs").splits == splits


@pytest.mark.parametrize("has_window", [False, True])
@pytest.mark.parametrize(
    ("splits", "words"),
    [
        ((READING, QUIET), "it is being read"),
        ((READING, AHEAD), "1 other split waits for it"),
        ((QUIET, AHEAD), "it is quiet, and 1 other split waits for it; with idle_after="),
        ((QUIET,), "it is quiet; with idle_after="),
        (many(2), "not been opened"),
    ],
)
def test_explain_names_the_holder_and_why(splits: tuple[SplitFacts, ...], words: str, has_window: bool) -> None:
    source = InSplits(*splits)
    found = frontier(seen(counted(source) if has_window else sw.Graph("g", source >> sw.Count("done"))))
    assert (found.facts["split_of"], found.facts["split"]) == ("logs", splits[0].name)
    assert (found.sentence.count(splits[0].name), words in found.sentence) == (1, True)
    assert "sends items" not in found.sentence


def test_a_source_that_has_idle_after_is_not_told_to_get_it() -> None:
    source = InSplits(QUIET, AHEAD)
    source.idle_after = 60
    said = frontier(seen(counted(source))).sentence
    assert ("after 60 s" in said, "idle_after=" in said) == (True, False)


@pytest.mark.parametrize("shards", [0, 2])
def test_no_split_is_named_while_another_source_is_further_behind(shards: int) -> None:
    source = InParts(InSplits(QUIET), InSplits(AHEAD, times=[200])) if shards else InSplits(QUIET, AHEAD)
    status = seen(counted(source, sw.Replay("slow", [1, 2], time=float, every=60)), shards=shards)
    assert status.frontier_split is None
    assert "old.log" not in frontier(status).sentence


@pytest.mark.parametrize(
    "times", [[100], [100] * 99, [200, *range(101, 199)]], ids=["they wait", "one time", "behind the newest"]
)
def test_a_quiet_split_is_the_cause_of_a_standstill_whatever_the_others_do(times: list[float]) -> None:
    status = seen(counted(InSplits(QUIET, AHEAD, times=times)))
    assert (status.standstill.split, marks(status)["logs"]) == ("old.log", "quiet split")
    assert status.standstill.cause == "silent source"  # older clients know no new cause
    assert "sent nothing" not in frontier(status).sentence


@pytest.mark.parametrize(
    ("source", "after"),
    [
        (InSplits(QUIET, AHEAD), 1),
        (InSplits(QUIET, AHEAD, times=range(100, 199)), 5),
        (InSplits(READING, AHEAD), 5),
        (InSplits(*many(2), times=[]), 5),
        (InSplits(READING, AHEAD, times=[200, *range(101, 199)]), 5),
    ],
    ids=["not for long", "event time advances", "others wait", "being opened", "behind the newest"],
)
def test_splits_that_go_at_their_own_pace_are_no_standstill(source: InSplits, after: float) -> None:
    assert seen(counted(source), after=after).standstill is None


def test_a_source_whose_splits_all_have_nothing_is_silent() -> None:
    found = seen(counted(InSplits(QUIET, QUIET._replace(name="other.log")))).standstill
    assert (found.cause, found.split) == ("silent source", None)
    assert "any split" in found.sentence


def test_a_time_in_the_future_is_found_in_a_split() -> None:
    source = InSplits(READING._replace(watermark=9000.0), times=[9000, *range(99)])
    assert seen(counted(source)).standstill.cause == "time in the future"


def test_the_splits_of_shards_add_up_and_the_lowest_that_counts_is_the_holder() -> None:
    idle = InSplits(SplitFacts("idle.log", "idle", 1, 5.0, 0), times=[5])
    busy = InSplits(READING._replace(watermark=200.0), *many(30, "a"), times=range(200, 299))
    status = seen(counted(InParts(idle, busy, InSplits(QUIET, *many(30, "b")))), shards=3)
    splits = status.node("logs").splits
    assert splits.counts == {"idle": 1, "reading": 1, "quiet": 1, "unopened": 60}
    assert (len(splits.listed), splits.listed[0], splits.holder.name) == (20, splits.holder, "old.log")
    assert (status.frontier_split.split, status.standstill.split) == ("old.log", "old.log")
    assert "sent nothing" not in frontier(status).sentence
    assert nodes_of_shard(status)[0].splits.listed == ()


def test_a_shard_without_splits_does_not_make_its_source_silent() -> None:
    source = InParts(InSplits(times=[]), InSplits(READING, times=range(100, 199)))
    status = seen(counted(source), shards=2)
    assert (status.standstill, status.frontier_split.split) == (None, "busy.log")


def test_odd_names_and_times_reach_every_view_as_text_and_without_secrets() -> None:
    class Settings(sw.Config):
        token: SecretStr = SecretStr("swordfish")

    odd = SplitFacts("<b>\x1b[2J\udcff?key=swordfish", "quiet", 1, -inf, None)
    status = seen(counted(InSplits(odd, AHEAD)), config=Settings())
    assert status.node("logs").splits.holder.watermark is None
    for text in (status.model_dump_json(), str(explain(status)), drawn(status), picture(status)):
        assert "?key=****" in text
        assert ("swordfish" in text, "\x1b[2J" in text) == (False, False)
    assert "<b>" not in picture(status) + explain(status)._repr_html_()


def test_top_names_the_holder_once() -> None:
    for holder in (READING, QUIET):
        assert drawn(seen(counted(InSplits(holder, AHEAD)))).count(holder.name) == 1


def test_prometheus_counts_splits_by_state_and_has_no_names() -> None:
    status = seen(counted(InSplits(QUIET, *many(99))))
    text = exposition(registry(lambda: status), "")[0].decode()
    assert 'streamweave_source_splits{graph_id="g",node_id="logs",state="unopened"} 99.0' in text
    assert 'streamweave_source_splits{graph_id="g",node_id="logs",state="idle"} 0.0' in text
    assert ".log" not in text


def test_a_page_gets_the_list_only_while_its_drawer_is_open_and_only_when_it_changes() -> None:
    async def main() -> None:
        run, sent = counted(InSplits(QUIET, AHEAD)).start(), []
        await asyncio.sleep(1)
        service = DrawerService(run, asyncio.get_running_loop(), sent.append)
        always = summary(read_counters(run.execution, each=False))
        assert (always["in_splits"], always["split"]["split"]) == (["logs"], "old.log")
        assert "new.log" not in json.dumps([always, service.news()])
        service.handle(OPEN)
        assert [each["holds"] for each in sent[0]["news"]["splits"]["listed"]] == [True, False]
        assert service.news() == {}
        run["logs"].splits = (READING,)
        assert service.news()["drawer"]["v"]["splits"]["counts"] == {"reading": 1}
        service.handle(OPEN | {"turn": 2, "splits": ""})
        run["logs"].splits = (QUIET,)
        assert service.news() == {}
        await run.stop()
        service.end()
        service.handle(OPEN | {"turn": 3})
        assert sent[-1]["news"]["splits"]["counts"] == {"quiet": 1}

    run_virtual(main())


@pytest.mark.parametrize("where", ["thread", "server", "workers"])
def test_a_run_that_is_elsewhere_shows_its_splits(where: str) -> None:
    async def main() -> None:
        source = (
            InParts(InSplits(AHEAD, times=[200]), InSplits(QUIET)) if where == "workers" else InSplits(QUIET, AHEAD)
        )
        run = counted(source).start(
            **{"thread": {"host": "thread"}, "workers": {"workers": 1, "shards": 2}}.get(where, {})
        )
        try:
            with ExitStack() as stack:
                shown, sent = run, []
                if where == "server":
                    shown = sw.attach(stack.enter_context(serve(run, token=TOKEN)).url, token=TOKEN)
                    stack.callback(shown.detach)
                await until(
                    lambda: "'old.log'" in (said := frontier(shown.status()).sentence) and "waits for it" in said
                )
                DrawerService(shown, asyncio.get_running_loop(), sent.append).handle(OPEN)
                assert [each["name"] for each in sent[0]["news"]["splits"]["listed"]] == ["old.log", "new.log"]
        finally:
            await run.stop()

    asyncio.run(main())
