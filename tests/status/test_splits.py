"""What the Status and everything that reads it say about a source in splits."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import VirtualShards
from streamweave_lab.engine.readings.build_status import read_summary
from streamweave_lab.http.server.server import serve
from streamweave_lab.jupyter.frames import summary_message
from streamweave_lab.jupyter.panels.drawer import DrawerService
from streamweave_lab.jupyter.static_view import picture
from streamweave_lab.ops.metrics.prometheus import exposition, registry
from streamweave_lab.status.explain import Explanation, explain
from streamweave_lab.status.findings import marks
from streamweave_lab.status.shards.combined import combine, nodes_of_shard
from streamweave_lab.testing.loop import run_virtual
from tests.cli.commands.test_diagnosis_shown import drawn
from tests.http.helpers import TOKEN
from tests.status.in_splits import Topic, append, folder
from tests.waiting import until

OPEN = {"do": "drawer", "id": "1", "view": "v", "turn": 1, "splits": "logs"}
HOSTS = {name: range(100, 110) for name in ("a.log", "b.log", "c.log", "old.log")}


def waiting(**options: Any) -> Topic:
    """Return a source with a quiet split, and one that has gone as far ahead of it as it may."""
    return Topic({"old.log": [100], "new.log": range(200, 20_000)}, **options)


def counted(*sources: sw.Source[Any]) -> sw.Graph:
    """Return a graph whose items cross from shard to shard, and wait in a window."""
    window = sw.Window("hours", sw.count(), sw.Tumbling(seconds=3600), key=lambda time: int(float(time)) % 5)
    return sw.Graph("g", *(source >> window for source in sources), window >> sw.Count("done"))


def slowly(source: sw.Source[Any]) -> sw.Graph:
    async def slow(item: Any) -> Any:
        return await asyncio.sleep(0.05, item)

    return sw.Graph("g", source >> sw.MapAsync("slow", slow, concurrency=1) >> sw.Count("done"))


def seen(
    graph: sw.Graph,
    *,
    after: float = 5,
    shards: int = 0,
    config: sw.Config | None = None,
    feed: Callable[[int], object] = lambda tick: None,
) -> sw.Status:
    """Return the Status after so many seconds. `feed` is called twice a second."""

    async def wait() -> None:
        for tick in range(int(2 * after)):
            feed(tick)
            await asyncio.sleep(0.5)

    async def alone() -> sw.Status:
        run = graph.start(config)
        await wait()
        status = run.status()
        await run.stop()
        return status

    async def divided() -> sw.Status:
        cluster = VirtualShards(plan := plan_spread(graph, shards), None, adapts=True)
        task = asyncio.create_task(cluster.run())
        await wait()
        status = combine(plan.graph, {n: run.status() for n, run in cluster.runs.items()}, places=plan.places)
        task.cancel()
        return status

    return run_virtual(divided() if shards else alone())


def frontier(status: sw.Status) -> Explanation:
    return explain(status).of("frontier")[0]


def writing(path: Path, *names: str) -> Callable[[int], object]:
    return lambda tick: [append(path / name, [110 + tick]) for name in names]


@pytest.mark.parametrize("shards", [0, 8])
def test_of_four_hosts_only_the_quiet_one_is_called_quiet(tmp_path: Path, shards: int) -> None:
    source = folder(tmp_path, HOSTS, follow=True)
    status = seen(counted(source), shards=shards, feed=writing(tmp_path, "a.log", "b.log", "c.log"))
    logs, found = status.node("logs"), frontier(status)
    assert (logs.splits.counts, logs.splits.listed[0]) == ({"quiet": 1, "reading": 3}, logs.splits.holder)
    assert (logs.splits.holder.watermark, status.frontier, logs.newest, status.lag) == (109, 109, 119, 10)
    assert (status.standstill.split, marks(status)["logs"]) == ("old.log", "quiet split")
    assert status.standstill.cause == "silent source"  # older clients know no new cause
    assert (found.facts["split_of"], found.facts["split"], found.sentence.count("old.log")) == ("logs", "old.log", 1)
    assert "after at most 60 s" in found.sentence
    assert drawn(status).count("old.log") == 1
    assert sw.Status.model_validate_json(status.model_dump_json()).node("logs").splits == logs.splits


@pytest.mark.parametrize("shards", [0, 8])
def test_hosts_that_all_write_get_no_advice(tmp_path: Path, shards: int) -> None:
    status = seen(counted(folder(tmp_path, HOSTS, follow=True)), shards=shards, feed=writing(tmp_path, *HOSTS))
    assert (status.standstill, status.node("logs").splits.counts) == (None, {"reading": 4})
    assert frontier(status).sentence.endswith("it is being read")
    assert drawn(status).count(".log") == 1


def test_a_file_that_is_idle_is_not_the_holder(tmp_path: Path) -> None:
    status = seen(counted(folder(tmp_path, HOSTS, follow=True, idle_after=2)), feed=writing(tmp_path, "c.log"))
    assert (status.node("logs").splits.counts, status.frontier_split.split) == ({"idle": 3, "reading": 1}, "c.log")


def test_a_file_that_has_just_appeared_is_the_holder_where_the_others_were(tmp_path: Path) -> None:
    def feed(tick: int) -> None:
        writing(tmp_path, *HOSTS, *["e.log"] * (tick == 9))(tick)

    status = seen(counted(folder(tmp_path, HOSTS, follow=True)), feed=feed)
    holder = status.node("logs").splits.holder
    assert (holder.name, holder.state, holder.watermark, status.frontier) == ("e.log", "new", 118, 118)
    assert "just appeared" in frontier(status).sentence


@pytest.mark.parametrize("shards", [0, 3])
def test_an_empty_split_leaves_the_run_without_a_frontier(shards: int) -> None:
    status = seen(counted(Topic({"old.log": [], "new.log": range(200, 300)})), shards=shards)
    assert (status.frontier, status.node("logs").newest, status.frontier_split.split) == (None, 299, "old.log")
    assert "has not sent" not in frontier(status).sentence


def test_the_watermark_of_a_month_follows_the_items_that_were_sent(tmp_path: Path) -> None:
    status = seen(slowly(folder(tmp_path, {f"{n}.log": range(n * 1000, n * 1000 + 500) for n in range(1, 13)})))
    logs = status.node("logs")
    assert (logs.splits.counts, status.standstill) == ({"reading": 1, "unopened": 11}, None)
    assert [each.name for each in logs.splits.listed] == [f"{n}.log" for n in range(1, 13)]
    assert (logs.splits.holder.items, logs.splits.holder.watermark) == (logs.sent, 1000 + logs.sent)


def test_of_many_files_of_one_period_all_are_counted_and_the_twenty_slowest_listed(tmp_path: Path) -> None:
    status = seen(slowly(folder(tmp_path, {f"{n:02}.log": range(100) for n in range(70)})))
    logs = status.node("logs")
    assert (logs.splits.counts, len(logs.splits.listed)) == ({"reading": 70}, 20)
    assert (logs.splits.holder.name, logs.splits.holder.watermark) == (f"{logs.sent % 70:02}.log", logs.sent // 70)
    assert status.node("slow").splits is None


def test_without_event_times_no_file_is_the_holder(tmp_path: Path) -> None:
    status = seen(slowly(folder(tmp_path, {"a.log": [1], "b.log": range(999), "c.log": [1]}, time=None)))
    splits = status.node("logs").splits
    assert [(each.name[0], each.state) for each in splits.listed] == [
        ("b", "reading"),
        ("c", "unopened"),
        ("a", "ended"),
    ]
    assert (splits.holder, status.frontier_split, splits.listed[0].watermark) == (None, None, None)


@pytest.mark.parametrize(
    ("idle_after", "words"), [(None, "with idle_after="), (float("inf"), "with idle_after="), (90, "at most 90 s")]
)
def test_a_quiet_split_for_which_others_wait_is_named_with_its_remedy(idle_after: float | None, words: str) -> None:
    status = seen(counted(waiting(idle_after=idle_after)))
    assert "it is quiet, and 1 other split waits for it" in frontier(status).sentence
    assert words in frontier(status).sentence
    assert (status.standstill.split, status.bottleneck, status.lag > 10_000) == ("old.log", None, True)


def test_a_split_that_was_quiet_only_for_a_moment_is_no_standstill() -> None:
    assert seen(counted(waiting()), after=1).standstill is None


@pytest.mark.parametrize("shards", [0, 3])
def test_an_outage_is_not_called_a_quiet_split(shards: int, monkeypatch: pytest.MonkeyPatch) -> None:
    source = Topic({"old.log": [100], "new.log": [200]})
    status = seen(counted(source), shards=shards, feed=lambda tick: monkeypatch.setattr(Topic, "is_down", tick > 2))
    assert (status.standstill.split, "logs cannot reach" in frontier(status).sentence) == (None, True)
    assert "idle_after" not in frontier(status).sentence


@pytest.mark.parametrize("shards", [0, 2])
def test_no_split_is_named_while_another_source_is_further_behind(shards: int) -> None:
    source = Topic({"old.log": [100], "new.log": [200]})
    status = seen(counted(source, sw.Replay("slow", [1, 2], time=float, every=60)), shards=shards)
    assert status.frontier_split is None
    assert "old.log" not in frontier(status).sentence


@pytest.mark.parametrize("shards", [0, 3])
def test_a_source_whose_splits_all_have_nothing_is_silent(shards: int) -> None:
    status = seen(counted(Topic({"old.log": [100], "new.log": [200]})), shards=shards)
    assert (status.standstill.cause, status.standstill.split) == ("silent source", None)
    assert "any split" in status.standstill.sentence
    assert not shards or nodes_of_shard(status, {status.nodes[0].name})[0].splits.listed == ()


@pytest.mark.parametrize(("others", "cause"), [((), "time in the future"), (("b.log",), None)])
def test_a_time_in_the_future_is_blamed_only_if_it_makes_items_late(
    tmp_path: Path, others: tuple[str, ...], cause: str | None
) -> None:
    source = folder(tmp_path, {"a.log": [4e9]} | {name: [100] for name in others}, follow=True)
    found = seen(counted(source), feed=writing(tmp_path, "a.log", *others)).standstill
    assert (found and found.cause) == cause


def test_odd_names_and_times_reach_every_view_as_text_and_without_secrets() -> None:
    class Settings(sw.Config):
        token: SecretStr = SecretStr("swordfish")

    status = seen(
        counted(Topic({"<b>\x1b[2J\udcff?key=swordfish": [], "new.log": range(200, 20_000)})), config=Settings()
    )
    assert status.node("logs").splits.holder.watermark is None
    for text in (status.model_dump_json(), str(explain(status)), drawn(status), picture(status)):
        assert "?key=****" in text
        assert ("swordfish" in text, "\x1b[2J" in text) == (False, False)
    assert "<b>" not in picture(status) + explain(status)._repr_html_()


def test_prometheus_counts_splits_by_state_and_has_no_names_of_files(tmp_path: Path) -> None:
    status = seen(counted(waiting()))
    text = exposition(registry(lambda: status), "")[0].decode()
    assert 'streamweave_source_splits{graph_id="g",node_id="logs",state="ahead"} 1.0' in text
    assert 'streamweave_source_splits{graph_id="g",node_id="logs",state="idle"} 0.0' in text
    status = seen(counted(folder(tmp_path, HOSTS, follow=True)))
    assert b".log" not in exposition(registry(lambda: status), "")[0]


def test_a_page_gets_the_list_only_while_its_drawer_is_open_and_only_when_it_changes() -> None:
    async def main() -> None:
        board = {"old.log": [100], "new.log": [200]}
        run, sent = counted(Topic(board)).start(), []
        await asyncio.sleep(3)
        service = DrawerService(run, asyncio.get_running_loop(), sent.append)
        always = summary_message(read_summary(run.execution))
        assert (always["in_splits"], always["split"]["split"]) == (["logs"], "old.log")
        assert "new.log" not in json.dumps([always, service.updates()])
        service.handle(OPEN)
        assert [each["holds"] for each in sent[0]["news"]["splits"]["listed"]] == [True, False]
        assert service.updates() == {}
        board["old.log"].append(101)
        await asyncio.sleep(1)
        assert service.updates()["drawer"]["v"]["splits"]["counts"] == {"reading": 1, "quiet": 1}
        service.handle(OPEN | {"turn": 2, "splits": ""})
        await asyncio.sleep(3)
        assert service.updates() == {}
        await run.stop()
        service.end()
        service.handle(OPEN | {"turn": 3})
        assert sent[-1]["news"]["splits"]["counts"] == {"quiet": 2}

    run_virtual(main())


@pytest.mark.parametrize("where", ["thread", "server", pytest.param("workers", marks=pytest.mark.long)])
def test_a_run_that_is_elsewhere_shows_its_splits(where: str) -> None:
    async def main() -> None:
        run = counted(Topic({"new.log": [200], "old.log": [100]})).start(
            **{"thread": {"host": "thread"}, "workers": {"workers": 1, "shards": 3}}.get(where, {})
        )
        try:
            with ExitStack() as stack:
                shown, sent = run, []
                if where == "server":
                    shown = sw.attach(stack.enter_context(serve(run, token=TOKEN)).url, token=TOKEN)
                    stack.callback(shown.detach)
                await until(lambda: (now := shown.status()).lag == 100 and "'old.log'" in frontier(now).sentence)
                DrawerService(shown, asyncio.get_running_loop(), sent.append).handle(OPEN)
                assert [each["name"] for each in sent[0]["news"]["splits"]["listed"]] == ["old.log", "new.log"]
        finally:
            await run.stop()

    asyncio.run(main())
