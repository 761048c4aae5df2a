"""Keys expire by event time as in a plain model, however the job is run."""

from __future__ import annotations

from math import inf
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, NoEventTimeError, RunFailedError
from streamweave_lab.testing import Drive, run_interleaved
from tests.cluster.resuming.moving.stages import Journey, Stage
from tests.operators.keyed.idle_model import (
    BY_EVENT_TIME,
    LAG,
    NODES,
    TTL,
    Visits,
    in_time_order,
    job,
    lives,
    numbers_in,
    random_rows,
    unordered,
)

pytestmark = pytest.mark.filterwarnings("ignore:(?s).*(behind the watermark|late)")
SEEDS = [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 12))]
DISORDERS = [LAG, 4 * LAG]


def rows_of(*timed_keys):
    return [{"n": n, "key": key, "at": at} for n, (key, at) in enumerate(timed_keys)]


def every_run(make_graph, seed):
    dice = Random(seed)
    yield make_graph().run_to_end()
    yield run_interleaved(make_graph(), dice)
    yield make_graph().run_to_end(shards=2)
    stages = [Stage(shards, dice.randrange(5, 20) / 100, dice.choice(["crash", "suspend"])) for shards in (None, 2, 3)]
    yield Journey().go(make_graph(speed=300), *stages, Stage(None))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("disorder", DISORDERS)
@pytest.mark.parametrize("kind", NODES)
def test_batches_shards_and_restarts_do_not_change_what_expires(kind, disorder, seed):
    (make, model), rows = NODES[kind], random_rows(seed, disorder=disorder)
    for run in every_run(lambda **options: job(rows, make(**BY_EVENT_TIME), **options), seed):
        assert unordered(run["out"].items) == unordered(model(rows))
        if kind == "Reduce":
            assert run.status().node("node").state_keys == sum(at is None for _, at in lives(rows))
            assert run["node"].expired_keys == sum(at is not None for _, at in lives(rows))


def joined(rows, node, **options):
    """The rows with even numbers go to the table."""
    sources = (sw.Replay(f"rows{n}", rows[n::2], time="at", lag=LAG, **options) for n in (0, 1))
    ports = (node.table, node.in_) if isinstance(node, sw.Enrich) else node.inputs.values()
    return sw.Graph("job", *(one >> port for one, port in zip(sources, ports, strict=True)), node >> sw.Collect("out"))


def enrich(**options):
    return sw.Enrich("node", lambda item, row: (row, item), on="key", otherwise=lambda item: (None, item), **options)


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("kind", ["Enrich", "within", "CombineLatest"])
def test_a_join_finds_no_partner_from_before_an_idle_time(kind, seed):
    rows, expected = random_rows(seed), []
    for numbers, _ in lives(sorted(rows, key=lambda row: (row["at"], row["n"] % 2))):
        latest = [None, None]
        for n in numbers:
            latest[n % 2] = rows[n]
            if kind == "within" and latest[0] and latest[0]["at"] < rows[n]["at"] - 4:
                latest[0] = None
            if all(latest) if kind == "CombineLatest" else n % 2:
                expected.append(tuple(latest))
    node = {
        "Enrich": enrich(**BY_EVENT_TIME),
        "within": enrich(within=4),
        "CombineLatest": sw.CombineLatest("node", "a", "b", on="key", in_order=True, **BY_EVENT_TIME),
    }[kind]
    for run in every_run(lambda **options: joined(rows, node, **options), seed):
        assert unordered(run["out"].items) == unordered(expected)


@pytest.mark.parametrize(
    "options",
    [{"within": TTL}, BY_EVENT_TIME, {"as_of": False, **BY_EVENT_TIME}],
    ids=["within", "as of", "by arrival"],
)
def test_enrich_frees_the_rows_that_no_item_can_get(options):
    run = joined(rows_of(*((n // 2, n) for n in range(400))), enrich(**options)).run_to_end()
    assert 0 < run.status().node("node").state_keys < 10
    assert run.status().node("node").keeps_for_ever is None


@pytest.mark.parametrize("kind", NODES)
def test_an_item_without_event_time_is_refused_with_both_remedies(kind):
    node = NODES[kind][0](**BY_EVENT_TIME)
    flow = sw.Replay("rows", rows_of(("a", 1))) >> node >> sw.Count("out")
    (failure,) = sw.Graph("job", flow, node.error >> sw.Collect("bad")).run_to_end()["bad"].items
    assert isinstance(failure.error, NoEventTimeError)
    assert kind == "in_order" or "expire_by" in str(failure.error)


def test_options_that_cannot_work_are_refused():
    for make, _ in NODES.values():
        with pytest.raises(GraphError, match="expire_by"):
            make(expire_after=1, expire_by="event time")
        with pytest.raises(GraphError, match="expire_after"):
            make(expire_by="event_time")
    with pytest.raises(GraphError, match="expire_after"):
        sw.Window("node", sw.count(), sw.Tumbling("5s"), expire_after=1)


@pytest.mark.parametrize("kind", ["Reduce", "Counting", "KeyedStep"])
@pytest.mark.parametrize("other", [{}, {"expire_after": "1h"}], ids=str)
def test_the_options_can_change_between_runs(kind, other, tmp_path):
    (make, model), store = NODES[kind], tmp_path
    rows = rows_of(("a", 0), ("b", 1), ("a", 2), ("a", 3), ("a", 50))
    for taken, options in enumerate([other, BY_EVENT_TIME, other], 1):
        job(rows[:taken], make(**options)).run_to_end(store=store, resume=True, at_end="suspend")
    run = job(rows, make(**BY_EVENT_TIME)).run_to_end(store=store, resume=True)
    rows[1] = {**rows[1], "at": 3}  # a key without an age counts from the first item of the run
    assert unordered(run["out"].items) == unordered(model(rows))


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("kind", ["Counting", "KeyedStep", "in_order"])
def test_a_run_that_fails_at_an_expiry_continues_there(kind, seed, tmp_path):
    rows, store, seen = random_rows(seed, many=30), tmp_path, set()

    def fail_once(numbers):
        if numbers not in seen:
            seen.add(numbers)
            raise OSError
        return numbers

    class Failing(Visits):
        in_order = kind == "in_order"

        def on_key_expired(self):
            self.emit(self.out, (fail_once(self.numbers), self.time))

    window = sw.Window("node", lambda pane: fail_once(numbers_in(pane)), sw.Counting(3), key="key", **BY_EVENT_TIME)
    graph = job(rows, window if kind == "Counting" else Failing("node", key="key", **BY_EVENT_TIME))
    expected = NODES[kind][1](rows)
    for _ in expected:
        with pytest.raises(RunFailedError, match="OSError"):
            graph.run_to_end(store=store, resume=True)
    assert unordered(graph.run_to_end(store=store, resume=True)["out"].items) == unordered(expected)


def test_an_old_item_after_a_restore_uses_its_key_at_the_watermark_of_the_snapshot():
    node = NODES["Reduce"][0](**BY_EVENT_TIME)
    before, after = Drive(node).advance(100), Drive(node)
    after.node.restore(before.node.snapshot())
    for drive in before, after:
        assert drive.batch(rows_of(("a", 1), ("a", 101)), [1, 101]).out["out"] == [(0,), (0, 1)]


def test_a_timer_keeps_its_key_for_whole_periods():
    class Reminded(Visits):
        def on_item(self, row):
            super().on_item(row)
            self.at(self.time + 6e8 + 1)

        def on_timer(self, time):
            self.emit(self.out, self.numbers)

    run = job(rows_of(("a", 0), ("b", 1e9)), Reminded("node", key="key", **BY_EVENT_TIME)).run_to_end()
    assert unordered(run["out"].items) == [((0,), 6e8 + TTL), (0,), (1,)]


def test_a_counting_window_sends_the_pane_of_a_key_that_is_idle_by_the_clock():
    rows = in_time_order(random_rows(1))
    make, model = NODES["Counting"]
    run = job(rows, make(expire_after=TTL - 0.5), speed=1).run_to_end()
    assert unordered(run["out"].items) == unordered(model(rows))
    assert (run["node"].holds, run.status().node("node").keeps_for_ever) == (0, None)
    assert "expire_after=" in job(rows, make()).run_to_end().status().node("node").keeps_for_ever


def test_a_table_gives_the_results_of_its_rows():
    pandas, rows = pytest.importorskip("pandas"), random_rows(1, many=600)
    run = job(pandas.DataFrame(rows), sw.Deduplicate("node", "key", inf, **BY_EVENT_TIME)).run_to_end()
    assert unordered(run["out"].items) == unordered(NODES["Deduplicate"][1](rows))


def test_a_row_that_is_too_late_for_any_item_leaves_by_late():
    source, node = sw.Replay("rows", rows_of(("a", 50), ("b", 47), ("c", 40)), time="at", every=2), enrich(within=4)
    items = sw.Replay("items", [], time="at") >> node >> sw.Count("out")
    run = sw.Graph("job", items, source >> node.table, node.late >> sw.Collect("late")).run_to_end()
    assert [row["key"] for row in run["late"].items] == ["c"]


@pytest.mark.parametrize("seed", SEEDS)
def test_deduplicate_finds_the_same_late_items_with_expiry(seed):
    rows, node = random_rows(seed, disorder=12), sw.Deduplicate("node", "key", 10, **BY_EVENT_TIME)
    first, *others = every_run(lambda **options: job(rows, node, **options), seed)
    plain = job(rows, sw.Deduplicate("node", "key", 10)).run_to_end()
    assert first.status().node("node").late == plain.status().node("node").late > 0
    assert all(unordered(run["out"].items) == unordered(first["out"].items) for run in others)


def test_keys_that_expire_within_a_batch_make_room():
    rows = rows_of(*((n, n) for n in range(200)))
    assert job(rows, sw.Deduplicate("node", "key", inf, hold=10, **BY_EVENT_TIME)).run_to_end()["out"].items == rows


def test_only_a_late_item_that_may_have_lost_its_state_gives_a_warning(recwarn):
    node = NODES["Reduce"][0](**BY_EVENT_TIME)
    job(rows_of(("a", 0), ("b", 5), ("a", 1)), node).run_to_end()
    assert not recwarn
    job(rows_of(("a", 0), ("b", 9), ("a", 1), ("c", 1)), node).run_to_end()
    assert ["lag=" in str(each.message) for each in recwarn] == [True]


@pytest.mark.parametrize("kind", ["Reduce", "Counting"])
def test_a_trace_leaves_out_the_items_from_before_an_expiry(kind):
    (make, model), rows = NODES[kind], random_rows(1, disorder=8, many=40)
    trace = job(rows, make(**BY_EVENT_TIME)).trace()
    origins = [tuple(row["n"] for row in trace.why(n=n + 1).items) for n in range(len(model(rows)))]
    assert unordered(origins) == unordered(model(rows))
