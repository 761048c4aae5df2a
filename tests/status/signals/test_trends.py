"""Plant slow trouble, and what only looks like it, in graphs that really run. Time is virtual."""

from __future__ import annotations

import asyncio
import copy
import pickle
import random
import warnings
from collections.abc import Callable
from itertools import count
from math import inf
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.events import trends
from streamweave_lab.engine.readings import read_limits
from streamweave_lab.engine.readings.build_status import read_summary
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.status.explain import explain
from streamweave_lab.status.signals.ages import age_of
from streamweave_lab.status.signals.figures import Limit, ProcessStatus
from streamweave_lab.status.signals.time_series import TimeSeries

pytestmark = pytest.mark.costly

TODAY = 1_800_000_000.0
Row = dict[str, Any]


def feed(
    key: Callable[[int], Any] = int, at: Callable[[float], float] = float, until: float = inf, name: str = "feed"
) -> Any:
    """Return a live source of two rows a second. `at` gives their event time from the clock."""

    async def rows() -> Any:
        for n in count():
            if n % 4 == 0:
                await asyncio.sleep(2 if n / 2 < until else 1e6)
            yield {"id": key(n), "at": at(asyncio.get_running_loop().time())}

    return sw.Replay(name, rows(), time="at")


def watch(*paths: Any, seconds: int = 600, pause: range = range(0), **options: Any) -> list[sw.Status]:
    """Return a Status of every ten seconds."""

    async def main() -> list[sw.Status]:
        run, seen = sw.Graph("shop", *paths, **options).start(), []
        for second in range(0, seconds, 10):
            if pause and second in (pause.start, pause.stop):
                await (run.pause() if second == pause.start else run.resume())
            await asyncio.sleep(10)
            seen.append(run.status())
        assert seen[-1].ready
        assert read_summary(run.execution).status.findings == seen[-1].findings
        await run.stop()
        assert not run.status().findings
        assert {node.data_age for node in run.status().nodes} == {None}
        return seen

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        return runner.run(main())


def told(seen: list[sw.Status]) -> list[str]:
    events = (each for each in reversed(seen[-1].events) if each.event.startswith("finding."))
    return [f"{each.code} {each.event.removeprefix('finding.')} at {each.node}" for each in events]


@pytest.fixture
def cap(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    def plant(most: int, leak: int = 0) -> None:
        def processes(state_bytes: int) -> tuple[ProcessStatus, ...]:
            used = state_bytes + round(leak * asyncio.get_running_loop().time())
            return (ProcessStatus("here:1", used, 0.0, Limit("memory", used, most, "byte"), "cgroup"),)

        monkeypatch.setattr(read_limits, "virtual_processes", processes)

    return plant


def out() -> Any:
    return sw.Count("out")


def totals(**options: Any) -> Any:
    return sw.Reduce("it", {"n": sw.count()}, key="id", **options)


def window(size: str) -> Any:
    return sw.Window("it", {"n": sw.count()}, sw.Tumbling(size), key="id")


def lookup() -> Any:
    return sw.Lookup("it", [{"id": 1, "name": "one"}], on="id")


def join(left: Any, right: Any, within: float = 5) -> list[Any]:
    it = sw.IntervalJoin("it", on="id", within=(within, within))
    return [left >> it.left, right >> it.right, it >> out()]


class Hoard(sw.Step[Row, Row]):
    def opened(self) -> None:
        self.rows: list[Row] = []

    def on_item(self, item: Row) -> None:
        self.rows.append(item)


LEAKS = {
    "keys": lambda: [feed() >> totals() >> out()],
    "ids": lambda: [feed() >> sw.Deduplicate("it", "id", inf) >> out()],
    "too late an expiry": lambda: [feed() >> totals(expire_after="1 day") >> out()],
    "too long a window": lambda: [feed() >> window("24h") >> out()],
    "too long a join": lambda: join(feed(), feed(name="other"), within=86_400),
    "a Collect": lambda: [feed() >> sw.Collect("it")],
    "a user's list": lambda: [feed() >> Hoard("it") >> out()],
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("leak", LEAKS)
def test_a_leak_is_named_before_half_of_the_memory_is_gone(leak: str, cap: Any) -> None:
    cap(2 * watch(*LEAKS[leak](), seconds=300)[-1].node("it").state_bytes)
    seen = watch(*LEAKS[leak](), seconds=300)
    assert told(seen) == ["growing state began at it"]
    [finding] = seen[-1].findings
    assert finding.seconds_left == seen[-1].limits[-1].seconds_left == pytest.approx(300, rel=0.2)
    assert seen[-1].node("it").state_growth == pytest.approx(12 * seen[-1].node("it").state_bytes, rel=0.2)
    assert seen[-1].ready


def test_a_slow_leak_is_explained_with_its_trend_and_remedy(cap: Any) -> None:
    cap(20_000_000)
    explained = explain(watch(*LEAKS["keys"](), seconds=900)[-1])
    [finding] = explained.of("finding")
    assert finding.sentence.startswith("it never forgets a key, and grows by ")
    assert " an hour; memory is full in about " in finding.sentence
    assert finding.sentence.endswith(" h; give it expire_after=")
    assert {"data age", "memory"} <= {each.facts["figure"] for each in explained.of("figures")}


def test_a_leak_that_comes_in_bursts_stays_one_finding(cap: Any) -> None:
    cap(1_000_000)
    bursts = feed(lambda n: n if random.Random(n // 20).random() < 0.6 else 0)
    assert told(watch(bursts >> totals() >> out(), seconds=1500)) == ["growing state began at it"]


@pytest.mark.long
def test_a_leak_that_has_stopped_is_not_found_again(cap: Any) -> None:
    cap(20_000_000)
    seen = watch(feed(lambda n: min(max(n, 1800), 6600)) >> totals() >> out(), seconds=5400)
    assert told(seen) == ["growing state began at it", "growing state ended at it"]


def test_memory_that_grows_beside_the_state_blames_no_node(cap: Any) -> None:
    cap(600_000_000, leak=1_000_000)
    seen = watch(*LEAKS["keys"](), seconds=300)
    assert told(seen) == ["near limit began at None"]
    assert seen[-1].findings[0].seconds_left == pytest.approx(300, rel=0.05)
    assert "no node's state explains that" in seen[-1].findings[0].sentence


@pytest.mark.parametrize(("keys", "ending"), [(10**6, "the state of it; give it expire_after="), (60, "your own code")])
def test_memory_that_grows_names_a_state_that_has_a_share_in_it(keys: int, ending: str, cap: Any) -> None:
    """Behind an exchange, the items that wait for a commit can take as much memory as the state."""
    cap(50_000_000, leak=50_000)
    rows = feed(lambda n: str(n % keys).zfill(15_000))
    seen = watch(rows >> sw.Deduplicate("it", "id", inf) >> out(), seconds=300)
    *_, last = (each for status in seen for each in status.findings if each.cause == "near limit")
    assert last.sentence.endswith(ending)


def test_a_hold_that_is_reached_before_keys_expire_is_foreseen() -> None:
    seen = watch(feed() >> sw.Deduplicate("it", "id", "1 day", hold=1200) >> out(), seconds=300)
    assert told(seen) == ["near limit began at it"]
    assert "and grows by 7,200 keys an hour; it is full in about 5 min; give it" in seen[-1].findings[0].sentence


HEALTHY = {
    "short windows": lambda: [feed() >> window("47s") >> out()],
    "long windows": lambda: [feed() >> window("10min") >> out()],
    "keys that saturate": lambda: [feed(lambda n: random.Random(n).randrange(300)) >> totals() >> out()],
    "keys that expire": lambda: [feed() >> totals(expire_after="8min") >> out()],
    "ids that saturate": lambda: [feed(lambda n: n % 400) >> sw.Deduplicate("it", "id", inf) >> out()],
    "ids that expire": lambda: [feed() >> sw.Deduplicate("it", "id", "4min", hold=1200) >> out()],
    "a finite job": lambda: [sw.Replay("rows", [{"id": n} for n in range(1000)], every=1) >> sw.Collect("it")],
    "a strict filter": lambda: [feed() >> sw.Filter("it", lambda row: row["id"] % 700 == 0) >> out()],
    "history": lambda: [feed(at=lambda now: now / 2 - 1e6) >> out()],
    "coarse times": lambda: [feed(at=lambda now: now // 300 * 300) >> out()],
    "a source that falls silent": lambda: [feed(until=100) >> out()],
    "a join": lambda: join(feed(), feed(name="other")),
}


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("graph", HEALTHY)
def test_a_healthy_graph_gets_no_finding(graph: str, cap: Any) -> None:
    cap(600_000)
    assert told(watch(*HEALTHY[graph](), seconds=900)) == []


def test_a_pause_is_no_trend() -> None:
    assert told(watch(feed() >> out(), pause=range(100, 400), max_age={"out": 60})) == []


def test_a_live_source_falls_behind_until_it_catches_up() -> None:
    seen = watch(feed(at=lambda now: now / 2 if now < 300 else now) >> window("1min") >> out())
    assert told(seen) == ["falling behind began at feed", "falling behind ended at feed"]
    assert seen[25].node("out").age_growth == pytest.approx(0.5, rel=0.1)
    assert seen[25].node("feed").data_age == pytest.approx(130, abs=3)


@pytest.mark.parametrize(("quiet", "expected"), [({}, 1), ({"feed": sw.Quiet("00:00-06:00", zone="UTC")}, 0)])
def test_data_beyond_its_max_age_is_a_finding_except_in_quiet_hours(quiet: Any, expected: int) -> None:
    seen = watch(feed(until=60) >> out(), seconds=200, max_age={"out": "2min"}, quiet=quiet)
    assert "old data" not in [each.cause for each in seen[16].findings]
    assert told(seen) == ["old data began at out"] * expected


def test_a_max_age_without_event_times_does_not_stay_silent() -> None:
    seen = watch(sw.Replay("rows", range(100), every=1) >> out(), seconds=30, max_age={"out": 15})
    assert "out has had no data with a date for 30 s" in seen[-1].findings[0].sentence


@pytest.mark.parametrize(
    ("frontier", "age"), [(TODAY - 60, 60), (TODAY + 5, 0), (17, None), (TODAY * 1000, None), (-inf, None), (inf, None)]
)
def test_only_dates_have_an_age(frontier: float, age: float | None) -> None:
    assert age_of(frontier, TODAY) == age


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("2min", "needs the names of nodes"),
        ({"outs": 5}, "did you mean out"),
        ({"out": "soon"}, "max_age of out"),
        ({"out": 0}, "max_age of out"),
    ],
)
def test_a_wrong_max_age_is_refused(given: Any, message: str) -> None:
    with pytest.raises(sw.errors.GraphError, match=message):
        sw.Graph("shop", sw.Replay("rows", [1]) >> out(), max_age=given)


def test_copies_of_a_graph_keep_its_max_age() -> None:
    graph = sw.Graph("shop", sw.Replay("rows", [1]) >> out(), max_age={"out": "2min"})
    graph = pickle.loads(pickle.dumps(copy.deepcopy(graph.extended(graph["rows"] >> sw.Count("more")))))
    assert graph.run_to_end(shards=2).status().node("out").max_age == 120


@pytest.mark.parametrize("node", [lookup, lambda: sw.Filter("it", sw.col("id") == 1)])
def test_a_yield_collapses_and_recovers(node: Any) -> None:
    seen = watch(feed(lambda n: 0 if 400 < n < 900 else n % 2) >> node() >> out())
    assert told(seen) == ["collapsed yield began at it", "collapsed yield ended at it"]
    assert [round(seen[n].node("it").recent_yield, 1) for n in (15, 40, 59)] == [0.5, 0, 0.5]
    sentences = [
        finding.sentence for status in seen for finding in status.findings if finding.cause == "collapsed yield"
    ]
    assert len({each.partition("against")[2].partition("before")[0] for each in sentences}) == 1


def test_a_join_that_matches_only_its_first_few_items_is_a_finding() -> None:
    other = feed(lambda n: n if n < 3 else -1, name="other")
    assert told(watch(*join(feed(), other), seconds=400)) == ["no matches began at it"]


def test_a_running_join_that_matches_nothing_is_a_finding() -> None:
    assert told(watch(*join(feed(), feed(lambda _: -1, name="other")), seconds=100)) == ["no matches began at it"]


@pytest.mark.parametrize("options", [{}, {"shards": 3}])
@pytest.mark.parametrize(
    ("key", "words"),
    [(lambda n: -1 - n, ["matched none of 200 items"]), (lambda n: -n, []), (str, ["cannot match"])],
)
def test_a_script_warns_once_of_a_join_that_matched_nothing(key: Any, words: list[str], options: Any) -> None:
    left = sw.Replay("left", [{"id": n, "at": n} for n in range(100)], time="at")
    right = sw.Replay("right", [{"id": key(n), "at": n} for n in range(100)], time="at")
    with warnings.catch_warnings(record=True, action="always") as caught:
        run = sw.Graph("shop", *join(left, right)).run_to_end(**options)
    texts = {str(each.message) for each in caught}
    assert all(any(word in event.message for event in run.status().events) for word in words)
    assert all(word in text for word, text in zip(words, texts, strict=True))


def test_a_run_in_real_time_finds_trouble_when_nobody_looks(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trends, "_HURRIED_SECONDS", 0.01)

    async def main() -> None:
        rows, found = sw.Queue("rows", time=float), asyncio.Event()
        run = sw.Graph("shop", rows >> out(), max_age={"out": 60}).start()
        run.observe(lambda event: event.code == "old data" and found.set())
        await rows.put(1e9)
        await found.wait()
        await run.stop()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("figure", "rate"),
    [(lambda at: at % 50 * 100 + at, 1), (lambda at: at % 50, 0), (lambda at: 1e6 * (at > 2000), 0)],
)
def test_a_course_sees_a_leak_under_a_sawtooth_and_none_in_a_leap(figure: Any, rate: float) -> None:
    course = TimeSeries()
    trends = [course.follow(at, figure(at)) for at in range(0, 4001, 5)][-1]
    assert (trends[0].rate if trends else 0) == pytest.approx(rate, rel=0.1)


def test_a_source_that_catches_up_after_a_long_delay_is_soon_no_longer_said_to_fall_behind() -> None:
    seen = watch(feed(at=lambda now: 0.4 * now + 1.2 * max(0, now - 1200)) >> out(), seconds=1240)
    assert told(seen) == ["falling behind began at feed", "falling behind ended at feed"]
