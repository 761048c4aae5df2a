"""Sessions and windows with many keys, whose state is packed into arrays and whose results may leave as columns."""

from __future__ import annotations

from collections import defaultdict
from datetime import UTC, datetime, timedelta
from random import Random
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.columns.batch import Columns
from streamweave_lab.columns.copied import ArrowBlock, copy_of
from streamweave_lab.columns.times import Times
from streamweave_lab.engine.core import turns
from streamweave_lab.graph.batch import Batch
from streamweave_lab.graph.on_columns import NeedsRows
from streamweave_lab.operators.contents.state_views import count_rows, rows_of, state_views_of
from streamweave_lab.operators.windows import window_state
from streamweave_lab.operators.windows.on_columns import few_rows, packed_sessions, packed_slices, placing
from streamweave_lab.operators.windows.slices import state as sliced_state
from streamweave_lab.testing.loop import run_virtual
from tests.columns.test_same_as_rows import on_rows, outcome, written
from tests.examples import examples

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")

BEGIN = 1_700_000_000
SIZES = (sw.Session(gap=3), sw.Session(gap=0.7), sw.Session(gap=40), sw.Tumbling("1min"), sw.Sliding("1min", every=20))


@pytest.fixture(autouse=True)
def small_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lower the thresholds, so that small batches reach the code for large ones."""
    monkeypatch.setattr(few_rows, "FEWEST_ROWS", 8)
    monkeypatch.setattr(placing, "_FEWEST_PACKED", 5)
    monkeypatch.setattr(window_state, "_FEWEST_PANES", 5)
    monkeypatch.setattr(window_state, "PANES_AT_ONCE", 32)
    monkeypatch.setattr(packed_sessions, "PANES_AT_ONCE", 8)
    monkeypatch.setattr(packed_slices, "_KEYS_AT_ONCE", 16)
    monkeypatch.setattr(sliced_state, "_FEWEST_PACKED_KEYS", 2)


def events(dice: Random, length: int = 900) -> list[dict[str, Any]]:
    keys, disorder, digits = dice.choice((1, 4, 150)), dice.choice((0, 5, 90)), dice.choice((None, 0, 1, 6))
    floats = [dice.uniform(-9, 9) for _ in range(dice.choice((1, 50)))] + [0.0, -0.0, None]
    return [
        {
            "at": round(BEGIN + n * 0.3 + dice.random() * disorder, digits),
            "user": f"u{dice.randrange(keys)}" if dice.random() < 0.98 else None,
            "side": dice.randrange(2),
            "x": dice.choice(floats),
            "n": dice.choice((1, -1, 7, None)),
        }
        for n in range(length)
    ]


def random_window(dice: Random) -> Any:
    folds = [sw.count(), sw.count("user"), sw.sum(sw.col("n") > 0)]
    folds += [make(name) for make in (sw.sum, sw.mean, sw.std, sw.min, sw.max) for name in "xn"]
    how = {f"a{n}": fold for n, fold in enumerate(dice.sample(folds, 5))}
    how = dice.choice((how, how, how, how, how["a0"], how | {"text": sw.max("user")}))
    options: dict[str, Any] = dice.choice(({}, {}, {}, {"allowed_lateness": 4, "final": True}))
    return sw.Window("w", how, dice.choice(SIZES), key=dice.choice(("user", "user", ["user", "side"], None)), **options)


def random_graph(seed: int) -> sw.Graph:
    dice = Random(seed)
    rows = sw.Replay("rows", pa.Table.from_pylist(events(dice)), time="at", lag=dice.choice((0, 4, 100, 1000)))
    window = random_window(dice)
    return sw.Graph("g", rows >> window >> sw.Collect("out"), window.late >> sw.Collect("late"))


class Driven:
    """A window that gets batches and frontiers from the test. It is its own outbox."""

    rows_behind = False
    watermark_before = None

    def __init__(self, window: Any) -> None:
        self.window = window
        self.sent: dict[str, list[Any]] = defaultdict(list)
        self.as_columns: list[Columns] = []
        window._outbox = self
        window.opened()

    def send(self, port: str, items: Any, times: Any) -> None:
        self.as_columns += [items] if isinstance(items, Columns) else []
        self.sent[port] += zip(items, times, strict=True)

    def late(self, items: Any, times: Any) -> None:
        self.sent["late"] += zip(items, times, strict=True)

    def partly_late(self, items: Any, times: Any) -> None:
        self.sent["partly late"] += zip(items, times, strict=True)

    def reject(self, item: Any, error: BaseException, time: float) -> None:
        self.sent["error"].append((item, time))

    def take(self, rows: list[dict[str, Any]], *, as_columns: bool) -> None:
        if as_columns:
            columns = columns_of(rows)
            try:
                return self.window._take_columns(columns, Times(columns.vector("at").values))  # type: ignore[no-any-return]
            except NeedsRows:
                pass
        self.window.on_batch("in", Batch(rows, [row["at"] for row in rows]))
        return self.window.flush()  # type: ignore[no-any-return]

    def advance(self, frontier: float | None) -> None:
        self.window.finished() if frontier is None else self.window.advanced(frontier)
        self.window.flush()

    def report(self) -> Any:
        window = self.window
        shown = sorted(repr((key, view.describe(stored))) for view, key, stored in rows_of(window))
        views = [*state_views_of(window)]
        found = [[*view.look_up("u1")] for view in views]
        sampled = sum(len(pairs) for view in views for part in view.parts() for pairs in part.sample())
        return shown, found, sampled, count_rows(window), window.holds, window._state.entry_count()


def columns_of(rows: list[dict[str, Any]]) -> Columns:
    table = pa.RecordBatch.from_pylist(rows)
    return Columns(ArrowBlock(len(rows), dict(zip(table.schema.names, table.columns, strict=True)), {}))


def saved(window: Any) -> Any:
    """Return a snapshot, with the keys of sessions sorted: those with a late row get their turn after the others."""
    state = window.snapshot()
    if "closed" in state:
        state["open"] = (*state["open"][:2], sorted(map(repr, state["open"][2].items())))
        state["closed"] = (state["closed"][0], sorted(map(repr, state["closed"][1].items())))
    return written(state)


@pytest.mark.parametrize("seed", range(examples(60)))
def test_any_mix_of_columns_rows_and_snapshots_gives_the_results_and_the_state_of_rows(seed: int) -> None:
    dice = Random(seed)
    rows, lag, size = events(dice), dice.choice((0, 4, 100)), dice.choice((30, 200, 900))
    mixed, plain = Driven(random_window(Random(seed))), Driven(random_window(Random(seed)))
    while rows:
        count = dice.randint(1, size)
        batch, rows = rows[:count], rows[count:]
        if dice.random() < 0.1:  # the type of a column changes
            batch = [row | {"n": row["n"] and row["n"] * dice.choice((0.5, 2.0))} for row in batch]
        mixed.take(batch, as_columns=dice.random() < 0.85)
        plain.take(batch, as_columns=False)
        for each in mixed, plain:
            each.advance(max(row["at"] for row in batch) - lag)
        if dice.random() < 0.2:
            assert mixed.report() == plain.report()
        if dice.random() < 0.15:
            assert saved(mixed.window) == saved(plain.window)
    for each in mixed, plain:
        each.advance(None)
    assert written(dict(sorted(mixed.sent.items()))) == written(dict(sorted(plain.sent.items())))
    assert mixed.window.holds == 0
    for columns in mixed.as_columns:
        try:
            copied = copy_of(columns)
        except NeedsRows:  # whole numbers and floats in one column
            continue
        assert written(copied.tolist()) == written(columns.tolist())
        assert written(columns[1::2].tolist()) == written(columns.tolist()[1::2])


@pytest.mark.parametrize("seed", range(examples(16)))
def test_a_run_has_the_same_results_late_items_and_counts_as_on_rows(seed: int) -> None:
    run = random_graph(seed).run_to_end(deterministic=bool(seed % 2))
    assert run.status().node("w").on_columns
    assert outcome(run) == outcome(on_rows(random_graph(seed).run_to_end))


def suspend_after(items: int, graph: sw.Graph, store: Any) -> None:
    async def main() -> None:
        run = graph.start(store=store)
        await run.pause()
        await run.step(items=items)
        await run.suspend()

    run_virtual(main())


@pytest.mark.parametrize("seed", range(100, 100 + examples(4)))
def test_each_way_resumes_the_checkpoint_of_the_other(seed: int, tmp_path: Any) -> None:
    one, other = sw.FolderStore(tmp_path / "columns"), sw.FolderStore(tmp_path / "rows")
    suspend_after(400, random_graph(seed), one)
    on_rows(lambda: suspend_after(400, random_graph(seed), other))
    whole = outcome(random_graph(seed).run_to_end())["out"]
    assert outcome(random_graph(seed).run_to_end(store=other, resume=True))["out"] == whole
    assert outcome(on_rows(lambda: random_graph(seed).run_to_end(store=one, resume=True)))["out"] == whole


@pytest.mark.parametrize("seed", range(examples(8)))
def test_sessions_are_those_of_duckdb_and_come_in_the_order_of_their_ends(seed: int) -> None:
    dice = Random(seed)
    rows, gap, size = events(dice), dice.choice((1, 3, 40)), dice.choice((50, 900))
    how = {"rows": sw.count(), "total": sw.sum("n"), "most": sw.max("x")}
    driven = Driven(sw.Window("w", how, sw.Session(gap=gap), key="user"))
    for start in range(0, len(rows), size):
        driven.take(rows[start : start + size], as_columns=True)
        driven.advance(BEGIN + start * 0.3)
    assert driven.window._state.packed is not None
    driven.advance(None)
    with duckdb.connect(config={"threads": 1}) as database:
        database.register("events", pa.Table.from_pylist(rows))
        expected = database.execute(f"""
            with timed as (select *, round("at" * 1e6)::bigint as t from events),
            paused as (select *, t - lag(t) over (partition by "user" order by t) as pause from timed),
            marked as (select *, (pause >= {gap}e6)::int as begins from paused),
            numbered as (select *, coalesce(sum(begins) over (partition by "user" order by t), 0) as s from marked)
            select "user", min(t), max(t) + {gap}000000, count(*), coalesce(sum(n), 0), max(x)
            from numbered group by "user", s""").fetchall()
    results = [tuple(row.values()) for row, _ in driven.sent["out"]]
    moments = [(user, *(datetime.fromtimestamp(t / 1e6, UTC) for t in (a, b)), *rest) for user, a, b, *rest in expected]
    assert (len(results), set(results)) == (len(moments), set(moments))
    assert [(end, start) for _, start, end, *_ in results] == sorted((end, start) for _, start, end, *_ in results)


def test_sessions_with_equal_bounds_come_in_the_order_in_which_they_began() -> None:
    users = Random(1).sample(range(300), 300)
    driven = Driven(sw.Window("w", {"n": sw.count()}, sw.Session(gap=5), key="user"))
    driven.take([{"at": 7.0, "user": user} for user in users], as_columns=True)
    driven.advance(None)
    assert [row["user"] for row, _ in driven.sent["out"]] == users
    assert driven.as_columns


@pytest.mark.parametrize("size", [sw.Session(gap=5), sw.Tumbling(seconds=5)])
@pytest.mark.parametrize("fold", [sw.sum, sw.max])
@pytest.mark.parametrize("as_columns", [False, True])
def test_whole_numbers_that_no_float_holds_stay_exact(size: Any, fold: Any, as_columns: bool) -> None:
    driven = Driven(sw.Window("w", {"value": fold("n")}, size, key="user"))
    driven.take([{"at": 1, "user": user, "n": 2**53 + 1} for user in range(20)], as_columns=as_columns)
    driven.take([{"at": 1, "user": user, "n": 0} for user in range(20)], as_columns=True)
    driven.advance(None)
    assert [row["value"] for row, _ in driven.sent["out"]] == [2**53 + 1] * 20


@pytest.mark.parametrize("seed", range(examples(12)))
def test_packed_slices_give_the_windows_of_duckdb_and_the_very_floats_of_rows(seed: int) -> None:
    dice = Random(seed)
    length, every = dice.choice(((60, 10), (50, 20)))
    rows = [row | {"user": dice.randrange(40), "x": dice.choice((dice.random(), None))} for row in events(dice)]
    how = {f"{make.__name__}_{name}": make(name) for name in "xn" for make in (sw.sum, sw.mean, sw.std, sw.min, sw.max)}
    size = sw.Sliding(seconds=length, every=every)
    packed, plain = (Driven(sw.Window("w", how | {"rows": sw.count()}, size, key="user")) for _ in range(2))
    for start in range(0, len(rows), 100):
        for each in packed, plain:
            each.take(rows[start : start + 100], as_columns=each is packed)
            each.advance(BEGIN + start * 0.3 + 55 * (seed % 2))  # with an odd seed, items come for merged slices
    assert any(each.packed for each in packed.window._state._slices.all())
    for each in packed, plain:
        each.advance(None)
    assert written(packed.sent["out"]) == written(plain.sent["out"])
    if seed % 2:
        return
    with duckdb.connect(config={"threads": 1}) as database:
        database.register("events", pa.Table.from_pylist(rows))
        expected = database.execute(f"""
            select coalesce(sum(x), 0), avg(x), stddev_samp(x), min(x), max(x), count(*)
            from events join range({BEGIN - 100}, {BEGIN + 400}, {every}) as windows(start)
            on "at" >= start and "at" < start + {length} group by start, "user" order by start, "user" """).fetchall()
    results = sorted((row for row, _ in packed.sent["out"]), key=lambda row: (row["start"], row["user"]))
    found = [value for row in results for name, value in row.items() if name.endswith(("_x", "rows"))]
    assert found == pytest.approx([value for row in expected for value in row])


@pytest.mark.parametrize("fold", [sw.min, sw.max, sw.std, sw.first])
@pytest.mark.parametrize("values", [(1, 1.0, None), (None, 1e200, None)])
def test_slices_with_equal_or_only_missing_values_are_merged_as_for_rows(fold: Any, values: Any) -> None:
    sent = []
    for as_columns in True, False:
        driven = Driven(sw.Window("w", {"value": fold("x")}, sw.Sliding(seconds=30, every=10), key="user"))
        for at, x in zip((1, 11, 21), values, strict=True):
            driven.take([{"at": at, "user": user, "x": x} for user in range(20)], as_columns=as_columns)
        driven.advance(None)
        sent.append(written(driven.sent["out"]))
    assert sent[0] == sent[1]


def test_a_sliding_window_of_many_keys_still_takes_late_items_after_it_was_sent() -> None:
    size = sw.Sliding(seconds=20, every=10)
    driven = Driven(sw.Window("w", {"n": sw.count()}, size, key="user", allowed_lateness=100))
    driven.take([{"at": 11, "user": user} for user in range(20)], as_columns=True)
    driven.advance(50)
    driven.take([{"at": 11, "user": 7}], as_columns=False)
    assert [row["n"] for row, _ in driven.sent["out"]] == [1] * 40 + [2, 2]


def test_sliding_windows_forget_the_codes_of_keys_that_have_gone() -> None:
    driven = Driven(sw.Window("w", {"n": sw.count()}, sw.Sliding(seconds=2, every=1), key="user"))
    for at in range(50):
        driven.take([{"at": at, "user": at * 10 + n} for n in range(20)], as_columns=True)
        driven.advance(at)
    assert 0 < len(driven.window._state._key_codes) <= 100
    assert [row["n"] for row, _ in driven.sent["out"][20:]] == ([1] * 10 + [2] * 10 + [1] * 10) * 48


def test_slices_whose_sum_no_float_holds_are_merged_exactly() -> None:
    driven = Driven(sw.Window("w", {"total": sw.sum("n")}, sw.Sliding(seconds=20, every=10), key="user"))
    for at, n in (1, 2**52), (11, 2**52 + 1):
        driven.take([{"at": at, "user": user, "n": n} for user in range(20)], as_columns=True)
    driven.advance(None)
    assert [row["total"] for row, _ in driven.sent["out"][::20]] == [2**52, 2**53 + 1, 2**52 + 1]


def test_a_snapshot_between_two_parts_of_the_results_loses_and_moves_no_session() -> None:
    driven = Driven(sw.Window("w", {"n": sw.count()}, sw.Session(gap=5), key="user"))
    driven.do_in_turns = lambda work: [driven.sent["out"] and driven.window.snapshot() for _ in work]  # type: ignore[attr-defined]
    driven.take([{"at": user / 10, "user": user} for user in range(30)], as_columns=True)
    driven.advance(10)
    assert [row["user"] for row, _ in driven.sent["out"]] == [*range(30)]


def test_the_arrays_of_sessions_do_not_grow_with_the_keys_that_have_gone() -> None:
    driven = Driven(sw.Window("w", sw.count(), sw.Session(gap=1), key="user"))
    for at in range(100):
        driven.take([{"at": at, "user": at * 20 + n} for n in range(20)], as_columns=True)
        driven.advance(at)
    packed = driven.window._state.packed
    assert max(len(packed._matrix), len(packed._keys)) <= 100


@pytest.mark.parametrize("first", [True, False])
def test_sliding_windows_refuse_numbers_after_texts_that_came_as_rows_or_columns(first: bool) -> None:
    driven = Driven(sw.Window("w", {"most": sw.max("x")}, sw.Sliding(seconds=20, every=10), key="user"))
    driven.take([{"at": 1, "user": user, "x": "a"} for user in range(20)], as_columns=first)
    driven.take([{"at": 11, "user": user, "x": 1.5} for user in range(20)], as_columns=True)
    assert len(driven.sent["error"]) == 20


@pytest.mark.parametrize("size", [sw.Session(gap=5), sw.Tumbling(seconds=5)])
@pytest.mark.parametrize(("earlier", "refused"), [(2.0, 0), (timedelta(seconds=2), 20)])
def test_a_mean_from_rows_is_packed_only_if_it_is_one_of_numbers(size: Any, earlier: Any, refused: int) -> None:
    driven = Driven(sw.Window("w", {"mean": sw.mean("x")}, size, key="user"))
    driven.take([{"at": 1, "user": user, "x": earlier} for user in range(20)], as_columns=False)
    driven.take([{"at": 1, "user": user, "x": 1.0} for user in range(20)], as_columns=True)
    assert (len(driven.sent["error"]), driven.window._state.may_pack) == (refused, not refused)


def test_results_before_1970_are_rows() -> None:
    driven = Driven(sw.Window("w", {"n": sw.count()}, sw.Tumbling(seconds=5), key="user"))
    driven.take([{"at": -1, "user": user} for user in range(20)], as_columns=True)
    driven.advance(None)
    assert (len(driven.sent["out"]), driven.as_columns) == (20, [])


def test_sessions_leave_as_columns_although_a_few_keys_have_come_as_rows() -> None:
    driven = Driven(sw.Window("w", {"n": sw.count()}, sw.Session(gap=5), key="user"))
    for at, frontier in (1, 10), (11, None):
        driven.take([{"at": at, "user": user} for user in range(24)], as_columns=True)
        driven.take([{"at": at, "user": 3}], as_columns=False)
        driven.advance(frontier)
    assert [row["n"] for columns in driven.as_columns for row in columns] == ([1] * 3 + [2] + [1] * 20) * 2


def test_what_is_remembered_of_closed_sessions_does_not_depend_on_the_steps_of_the_frontier() -> None:
    states = []
    for frontiers, as_columns in (range(0, 31, 5), False), ([30], False), ([30], True), ([15, 30], True):
        driven = Driven(sw.Window("w", sw.count(), sw.Session(gap=5), key="user"))
        driven.take([{"at": at, "user": "a"} for at in (1, 7, 22) * 9], as_columns=as_columns)
        for frontier in frontiers:
            driven.advance(frontier)
        states.append(driven.window.snapshot()["closed"])
    assert states == [(12, {"a": 27})] * 4


@pytest.mark.parametrize("size", [sw.Session(gap=3), sw.Tumbling(seconds=5)])
def test_a_checkpoint_of_only_the_changes_has_the_keys_that_columns_have_changed(size: Any) -> None:
    driven = Driven(sw.Window("w", {"n": sw.count()}, size, key="user"))
    driven.take([{"at": 1, "user": user} for user in range(40)], as_columns=True)
    table, *_ = driven.window._state_tables()
    assert [*table.everything()]
    driven.take([{"at": 2, "user": user} for user in range(20)], as_columns=True)
    assert table.touched == {*range(20)}


@pytest.mark.parametrize("sink", ["CSVFile", "JSONLinesFile", "ParquetFile"])
@pytest.mark.parametrize("size", [sw.Session(gap=0.7), sw.Tumbling("1min")])
def test_a_file_of_results_is_the_same_as_on_rows(sink: str, size: Any, tmp_path: Any) -> None:
    def contents(name: str) -> Any:
        rows = sw.Replay("rows", pa.Table.from_pylist(events(Random(5))), time="at", lag=100)
        window = sw.Window("w", {"n": sw.count(), "sum": sw.sum("n"), "std": sw.std("x")}, size, key=["user", "side"])
        run = sw.Graph("g", rows >> window >> getattr(connectors, sink)("out", tmp_path / name)).run_to_end()
        assert run.status().node("out").on_columns == (name == "columns")
        return pq.read_table(tmp_path / name) if sink == "ParquetFile" else (tmp_path / name).read_text()

    assert contents("columns") == on_rows(lambda: contents("rows"))


@pytest.mark.parametrize("seed", range(200, 200 + examples(10)))
def test_sessions_are_the_same_whether_or_not_the_source_cuts_at_each_gap(seed: int, monkeypatch: Any) -> None:
    spared = outcome(random_graph(seed).run_to_end())
    monkeypatch.setattr(turns, "may_spare_cuts", lambda *_: False)
    assert spared == outcome(random_graph(seed).run_to_end())
