"""What the Status and everything that reads it say about servers, lag and guarantees."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.connector_base.server import AwayError, ServerSettings
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.engine.readings.summary import summary_of
from streamweave_lab.jupyter.frames import summary_message
from streamweave_lab.jupyter.panels.drawer import DrawerService
from streamweave_lab.jupyter.static_view import picture, static_view
from streamweave_lab.status.delivery import weakest
from streamweave_lab.status.explain import explain
from streamweave_lab.status.findings import marks
from streamweave_lab.status.health import public_reasons
from streamweave_lab.status.lag import MAX_SPLIT_LAGS, limited, longest_wait
from streamweave_lab.status.outside import SplitLag
from streamweave_lab.testing.loop import run_virtual
from tests.cli.commands.test_diagnosis_shown import drawn
from tests.ops.metrics.test_prometheus import samples
from tests.status.test_splits import OPEN, seen, slowly

ADDRESS = "feed://broker:9"


@dataclass
class Broker:
    """Has the number of messages of each partition. Partition n got its first 100 + n seconds before it was read."""

    sizes: list[int]
    is_down: bool = False

    def check(self) -> None:
        if self.is_down:
            raise AwayError("the broker is down")


class Feed(MessageSource[int, ServerSettings]):
    _server_type, follow, guarantee = ServerSettings, True, "effectively once"

    def __init__(self, broker: Broker, server: Any = ADDRESS, **options: Any) -> None:
        super().__init__("logs", server, **options)
        self.broker = broker

    def splits(self) -> list[str]:
        return [f"p{number}" for number in range(len(self.broker.sizes))]

    def reader(self) -> sw.SplitReader:
        return _Reader(self.broker, self.clock.wall())


class _Reader(sw.SplitReader):
    def __init__(self, broker: Broker, now: float) -> None:
        self.broker, self.began, self.at = broker, now, dict[str, int]()

    def add(self, split: str, position: int | None) -> None:
        self.at[split] = position or 0

    def read(self, splits: Sequence[str], limit: int, timeout: float) -> Iterator[sw.Chunk]:
        self.broker.check()
        for split in splits:
            size, written = self.broker.sizes[int(split[1:])], self.began - 100 - int(split[1:])
            items = list(range(size)[self.at[split] :][: min(limit, 5)])
            self.at[split] += len(items)
            yield sw.Chunk(split, items, self.at[split], backlog=size - self.at[split], written_at=(written, written))


class Out(MessageSink[ServerSettings]):
    _server_type = ServerSettings

    def __init__(self, broker: Broker) -> None:
        super().__init__("out", ADDRESS)
        self.broker = broker

    def destination(self) -> Any:
        return _Destination(self.broker)


@dataclass
class _Destination:
    broker: Broker

    def row(self, item: Any) -> Any:
        return item

    def write(self, pending: sw.Pending) -> None:
        self.broker.check()

    def close(self) -> None:
        pass


def said(status: sw.Status, question: str) -> str:
    return " ".join(each.sentence for each in explain(status).of(question))


# --- Lag ---


@pytest.mark.parametrize("shards", [0, 3])
def test_each_of_many_partitions_has_its_lag_and_the_worst_are_listed(shards: int) -> None:
    status = seen(slowly(Feed(Broker([0] + [1000] * 29))), shards=shards)
    logs, found = status.node("logs"), samples(status)
    assert [each.name for each in logs.splits.listed] == [f"p{number}" for number in range(29, 9, -1)]
    assert logs.backlog_seconds == logs.splits.listed[0].backlog_seconds == pytest.approx(134, abs=0.5)
    items, seconds = found["streamweave_partition_backlog_size"], found["streamweave_partition_backlog_age_seconds"]
    assert len(items) == len(seconds) == 30
    assert sum(items.values()) == logs.backlog == 29_000 - logs.position
    assert (items["g", "logs", "p0"], seconds["g", "logs", "p0"]) == (0, 0)
    assert found["streamweave_backlog_age_seconds"] == {("g", "logs"): logs.backlog_seconds}
    assert summary_message(summary_of(status))["behind"] == {"logs": int(logs.backlog_seconds)}
    assert sw.Status.model_validate_json(status.model_dump_json()) == status


def test_lags_beyond_the_limit_are_combined_alike_on_one_loop_and_on_shards() -> None:
    lags = [SplitLag(f"p{number:04}", 2, float(number)) for number in range(2500)]
    whole = limited(reversed(lags))
    assert whole == (*lags[:MAX_SPLIT_LAGS], SplitLag("(others)", 3000, 2499.0))
    assert limited([*limited(lags[::2]), *limited(lags[1::2])]) == whole


def test_an_empty_partition_does_not_hide_that_the_age_of_another_is_unknown() -> None:
    assert longest_wait([SplitLag("a", 0, 0.0), SplitLag("b", 7, None)]) is None


@pytest.mark.parametrize("shards", [0, 2])
@pytest.mark.parametrize(("arriving", "words"), [(100, "falls behind"), (0, "catches up")])
def test_explain_says_whether_the_lag_grows_and_who_sets_the_pace(shards: int, arriving: int, words: str) -> None:
    broker = Broker([5000, 5000])

    def write(tick: int) -> None:
        broker.sizes = [size + arriving for size in broker.sizes]

    status = seen(slowly(Feed(broker)), after=12, shards=shards, feed=write)
    assert said(status, "lag").startswith(f"logs {words}: ")
    assert said(status, "lag").endswith("the split 'p1' is furthest behind; slow sets the pace")
    assert f"logs {words}" in picture(status)
    for shown in (f"logs {words}", "SPLIT", "p1", f"logs reads from {ADDRESS}, which is reachable", "best effort"):
        assert shown in drawn(status)


@pytest.mark.parametrize("shards", [0, 2])
@pytest.mark.parametrize("arriving", [0, 100])
def test_a_source_says_when_it_will_have_caught_up_only_if_its_backlog_shrinks(shards: int, arriving: int) -> None:
    broker = Broker([5000, 5000])

    def write(tick: int) -> None:
        broker.sizes = [size + arriving for size in broker.sizes]

    status = seen(slowly(Feed(broker)), after=12, shards=shards, feed=write)
    source = status.node("logs")
    if arriving:
        assert source.catches_up_in is None
    else:
        assert source.catches_up_in == pytest.approx(source.backlog / (source.sent / 12), rel=0.3)
    assert ("will have caught up in about" in said(status, "lag")) == (not arriving)


def test_a_source_that_keeps_up_has_no_lag_to_explain() -> None:
    status = seen(slowly(Feed(Broker([3, 3]))))
    assert (status.node("logs").backlog_seconds, said(status, "lag")) == (0, "")


def test_the_drawer_gets_the_lags_of_all_partitions_at_most_once_a_second() -> None:
    async def main() -> None:
        run, sent = slowly(Feed(Broker([1000] * 30))).start(), list[Any]()
        drawer = DrawerService(run, None, sent.append, run.execution.core.clock)
        await asyncio.sleep(1)
        drawer.handle(OPEN)
        assert [name for name, *_ in sent[0]["news"]["lags"]] == [f"p{number}" for number in range(29, -1, -1)]
        await asyncio.sleep(0.5)
        assert "lags" not in drawer.updates()["drawer"]["v"]
        await asyncio.sleep(0.6)
        assert "lags" in drawer.updates()["drawer"]["v"]
        await run.stop()

    run_virtual(main())


# --- Servers ---


@pytest.mark.parametrize("shards", [0, 2])
def test_a_source_whose_server_is_away_is_named_everywhere(shards: int) -> None:
    broker = Broker([3, 3])
    graph = sw.Graph("g", Feed(broker, time=float) >> sw.Count("done"))
    status = seen(graph, shards=shards, feed=lambda tick: setattr(broker, "is_down", tick > 1))
    assert not status.ready
    assert status.reasons[0].endswith("logs waits: the broker is down")
    assert f"logs cannot reach its server {ADDRESS}" in said(status, "frontier")
    assert "keep up" not in said(status, "bottleneck")
    assert marks(status) == {"logs": "server away"}
    assert samples(status)["streamweave_server_reachable"] == {("g", "logs"): 0}
    assert summary_message(summary_of(status))["ends"]["logs"]["reachable"] is False
    assert "which is away" in drawn(status)


def test_a_sink_whose_server_is_away_is_not_called_slow_and_recovers() -> None:
    broker = Broker([], is_down=True)

    async def main() -> None:
        run = sw.Graph("g", Feed(Broker([10**6])) >> Out(broker)).start()
        await asyncio.sleep(4)
        status = run.status()
        assert (status.reasons, status.node("out").is_away) == (("out waits: the broker is down",), True)
        assert status.bottleneck == "out is the bottleneck: it cannot reach its server"
        await run.stop()

    run_virtual(main())


def test_reachability_is_unknown_before_the_first_answer_and_after_the_end() -> None:
    async def main() -> None:
        run = slowly(Feed(Broker([3]))).start()
        assert run.status().node("logs").server.is_reachable is None
        assert "streamweave_server_reachable" not in samples(run.status())
        await asyncio.sleep(1)
        assert run.status().node("logs").server.is_reachable is True
        await run.stop()
        assert run.status().node("logs").server.is_reachable is None

    run_virtual(main())


def test_a_password_is_shown_nowhere_and_an_address_is_not_in_the_metrics() -> None:
    class Settings(sw.Config):
        url: SecretStr = SecretStr("feed://ann:hunter22@broker:9/<b>?key=sesame")

    status = seen(slowly(Feed(Broker([3]), lambda settings: settings.url, config=Settings)), config=Settings())
    everything = status.model_dump_json() + picture(status) + drawn(status) + str(summary_message(summary_of(status)))
    assert "hunter22" not in everything
    assert "sesame" not in everything
    assert "<b>" not in picture(status)
    assert "broker" not in str(samples(status))


def test_the_reasons_that_need_no_token_have_no_path_of_a_server() -> None:
    status = seen(slowly(Feed(Broker([3]), "https://hooks.example/T0/sesame")), after=1)
    waiting = status.model_copy(update={"reasons": ("logs waits: https://hooks.example/T0/sesame is away",)})
    assert public_reasons(waiting) == ("logs waits: https://hooks.example is away",)


# --- Guarantees ---


def deliveries(graph: sw.Graph) -> dict[str, tuple[str, tuple[str, ...]]]:
    async def main() -> sw.Status:
        run = graph.start(store=sw.SqliteStore(":memory:"))
        await asyncio.sleep(0.1)
        status = run.status()
        await run.stop()
        return status

    nodes = run_virtual(main()).nodes
    return {node.name: (node.delivery.guarantee, node.delivery.nodes) for node in nodes if node.delivery}


def test_each_sink_has_the_weakest_guarantee_of_its_own_paths() -> None:
    safe, lossy, both = sw.Replay("safe", [1]), sw.Queue[int]("lossy"), sw.Map("both", abs)
    graph = sw.Graph(
        "g", safe >> sw.Count("once"), safe >> sw.ForEach("twice", abs), safe >> both, lossy >> both,
        both >> sw.Count("lost"), both >> sw.ForEach("worst", abs),
    )  # fmt: skip
    assert deliveries(graph) == {
        "safe": ("effectively once", ()),
        "lossy": ("at most once", ("lossy",)),
        "once": ("effectively once", ()),
        "twice": ("at least once", ("twice",)),
        "lost": ("at most once", ("lossy",)),
        "worst": ("best effort", ("lossy", "worst")),
    }


@pytest.mark.parametrize(("is_kept", "wanted"), [(False, ("at most once", ("f",))), (True, ("effectively once", ()))])
def test_a_step_that_skips_weakens_the_guarantee_unless_its_refused_items_are_kept(is_kept: bool, wanted: Any) -> None:
    step = sw.Map("f", abs)
    paths = [sw.Replay("n", [1]) >> step >> sw.Count("done"), *([step.error >> sw.Count("bad")] if is_kept else [])]
    assert deliveries(sw.Graph("g", *paths, supervise={"f": "skip"}))["done"] == wanted


def test_a_guarantee_that_changes_during_the_run_is_followed() -> None:
    async def main() -> None:
        run = slowly(Feed(Broker([3]))).start(store=sw.SqliteStore(":memory:"))
        await asyncio.sleep(1)
        assert samples(run.status())["streamweave_guarantee_info"] == {("(none)", "g", "effectively once", "done"): 1}
        run["logs"].guarantee = "at least once"
        assert str(run.status().node("done").delivery) == "at least once, because logs may bring an item twice"
        assert run.status().node("done").guarantee == "effectively once"
        await run.stop()
        assert "done: at least once, because logs" in static_view(run.status())

    run_virtual(main())


@pytest.mark.parametrize("shards", [0, 3])
def test_a_run_without_a_store_promises_nothing_and_says_what_it_would_with_one(shards: int) -> None:
    source = Feed(Broker([3, 3, 3]))
    source.guarantee = "at least once"
    graph = sw.Graph("g", source >> sw.Reduce("last", lambda _, item: item, initial=0, key=abs) >> sw.Count("done"))
    delivery = seen(graph, shards=shards, after=1).node("done").delivery
    assert str(delivery) == "best effort, because the run has no store; with one it would be at least once"


def test_shards_that_promise_different_things_promise_the_weakest() -> None:
    assert weakest(["effectively once", "at least once"]) == "at least once"
    assert weakest(["at most once", "at least once"]) == "best effort"
