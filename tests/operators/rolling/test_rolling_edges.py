"""The arguments closed=, min_rows= and zone= of Rolling, held to Polars, and the warning about the edge."""

from datetime import UTC, datetime
from random import Random

import polars as pl
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.testing import Drive, check_logic
from tests.operators.rolling.test_rolling import ALL, OWN, SUM, readings, rolled, times_of, ys
from tests.operators.rolling.test_rolling_on_columns import OTHERS, SCANNED, graph_of, scans, written  # noqa: F401 - a fixture
from tests.operators.rolling.test_rolling_on_columns import readings as many_readings

SIDES = ("right", "left", "both", "none")
FOLDS = {name: getattr(sw, name)("x") for name in ("sum", "mean", "min", "max", "std")}
CHANGES = [
    (None, "2024-03-31"),
    ("Europe/Berlin", "2024-03-31"),
    ("Europe/Berlin", "2024-10-27"),
    ("America/Sao_Paulo", "2017-10-15"),  # at midnight
    ("America/Sao_Paulo", "2018-02-18"),
]


def around(day, seed):
    """Rows on the half hours of 10 days, with ties, gaps and missing values."""
    dice, middle = Random(seed), datetime.fromisoformat(day).replace(tzinfo=UTC).timestamp()
    times = sorted(middle + 1800 * dice.randrange(-150, 330) for _ in range(700))
    return [
        {"at": at, "key": int(dice.random() < 0.04), "x": dice.choice((None, dice.random(), dice.random()))}
        for at in times
    ]


def by_polars(rows, names, over, closed, min_rows, zone):
    at = pl.from_epoch(pl.col("at").cast(int)).dt.replace_time_zone("UTC").dt.convert_time_zone(zone or "UTC")
    options = {"closed": closed, "min_samples": min_rows}
    columns = {name: getattr(pl.col("x"), f"rolling_{name}_by")("at", over, **options).over("key") for name in names}
    return pl.DataFrame(rows).with_columns(at).select(**columns).to_dict(as_series=False)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("closed", SIDES)
@pytest.mark.parametrize(("zone", "day"), CHANGES)
def test_rows_and_columns_equal_polars_while_the_clocks_change(zone, day, closed, scans):  # noqa: F811 - the imported fixture
    rows = around(day, closed)
    options = {"closed": closed, "min_rows": Random(day + closed).choice((0, 1, 3, 45)), "zone": zone}
    ours, theirs = (graph_of(items, FOLDS, "1d", **options).run_to_end() for items in (pl.DataFrame(rows), rows))
    assert scans
    assert written(ours) == written(theirs)
    for name, expected in by_polars(rows, FOLDS, "1d", **options).items():
        assert [row[name] for row in ours["out"].items] == pytest.approx(expected)


@pytest.mark.parametrize(("day", "days"), [("2024-03-31", 250), ("2024-10-27", 200)])
def test_a_window_across_two_clock_changes_equals_polars(day, days):
    rows = around(day, 0)[150:300]
    rows += [{**row, "at": row["at"] + days * 86_400} for row in rows]
    options = {"closed": "right", "min_rows": 0, "zone": "Europe/Berlin"}
    sent = graph_of(rows, SUM, f"{days}d", **options).run_to_end()["out"].items
    assert [row["sum"] for row in sent] == pytest.approx(by_polars(rows, SUM, f"{days}d", **options)["sum"])


@pytest.mark.parametrize(("closed", "min_rows"), [("left", 0), ("none", 2)])
def test_every_kind_of_fold_leaves_out_the_own_time_however_the_node_is_interrupted(closed, min_rows):
    rows, folds = readings(60), ALL | OWN | {"median": sw.quantiles(lambda row: row["id"], 0.5)}
    node = sw.Rolling("r", folds, "5s", key="key", closed=closed, min_rows=min_rows)
    sent = check_logic(node, rows, times=times_of(rows), lag=3, rounds=2).out["out"]
    assert len(sent) == len(rows)
    for row in sent:
        own = [each for each in sent if each["key"] == row["key"]]
        frame = [each for each in own if 0 < row["at"] - each["at"] < 5 + (closed == "left")]
        ids, xs = [each["id"] for each in frame], {each["id"]: each["x"] for each in frame if each["x"] is not None}
        of_ids = [ids, sum(ids), min(ids, default=None), pl.Series(ids, dtype=float).median()]
        of_xs = [len(set(xs.values())), xs.get(max(xs, default=0)), max(xs, key=xs.get, default=None)]
        for names, expected, count in (("ids total least median", of_ids, ids), ("kinds newest best", of_xs, xs)):
            assert [row[name] for name in names.split()] == [x if len(count) >= min_rows else None for x in expected]
        assert row["before"] == [{"x": None}, *own][own.index(row)]["x"]


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("seed", range(16))
def test_columns_give_the_digits_and_the_frames_of_rows(seed):
    rows, folds = many_readings(seed), SCANNED if seed < 12 else OTHERS | {"latest": sw.max("when")}
    ours, theirs = (
        graph_of(items, folds, "3s", closed=SIDES[seed % 4], min_rows=seed % 3).run_to_end(shards=None)
        for items in (pl.DataFrame(rows), rows)
    )
    assert ours.status().node("r").on_columns
    assert written(ours) == written(theirs)
    assert repr(ours["r"].snapshot()) == repr(theirs["r"].snapshot())


def test_min_rows_counts_values_and_spares_a_result_that_needs_them():
    xs = [1, None, 2, 3, None, None]
    assert ys(rolled(sw.sum("x"), xs, 3, min_rows=2)) == pl.Series(xs).rolling_sum(3, min_samples=2).to_list()
    assert ys(rolled(sw.Fold(0, lambda n, _: n + 1, lambda n: 1 / (n - 1)), "abc", 3, min_rows=2)) == [None, 1, 0.5]
    assert [row["y_x"] for row in rolled(sw.max_by("x"), [2, 1], 2, min_rows=2).out["out"]] == [None, 2]


def test_a_refused_row_is_in_no_later_window():
    drive = rolled(sw.max("x"), [1, "text", 5, 2], "9s", [0, 1, 1, 2], closed="left")
    assert (ys(drive), [each.item for each in drive.failures]) == ([None, 1, 5], [{"x": "text"}])


def test_a_key_is_not_forgotten_within_a_day_of_25_hours():
    noon, hours = datetime(2024, 10, 26, 10, tzinfo=UTC).timestamp(), 25 * 3600
    drive = Drive(sw.Rolling("r", {"y": sw.count()}, "1d", key="x", closed="both", zone="Europe/Berlin"))
    drive.batch([{"x": x} for x in range(1100)], [noon] * 1100).advance(noon + hours)
    assert ys(drive.batch([{"x": 0}], [noon + hours]).finish())[-1] == 2


def test_a_trace_leaves_out_the_other_rows_of_the_same_time():
    rows = [{"id": n, "at": n // 2, "key": 0, "x": 1} for n in range(6)]
    trace = graph_of(rows, SUM, "2s", closed="none", min_rows=1).trace()
    assert [row["id"] for row in trace.why({"id": 5}).items] == [2, 3, 5]


@pytest.mark.parametrize("form", [list, pl.DataFrame])
@pytest.mark.parametrize("on_edge", [[7], [307], range(1, 1400, 2)])
def test_rows_on_the_edge_warn_once_unless_closed_is_given(form, on_edge):
    def rows(*times):
        return form([{"at": at, "key": 0, "x": 1.0} for at in sorted([*range(0, 1400, 2), *times])])

    with pytest.warns(RuntimeWarning, match='r: a row is exactly on the edge.*closed="right"') as caught:
        run = graph_of(rows(*on_edge), SUM, "7s").run_to_end()
    assert len(caught) == 1
    assert written(run) == written(graph_of(rows(*on_edge), SUM, "7s", closed="both").run_to_end())
    graph_of(rows(), SUM, "7s").run_to_end()
    graph_of(rows(*on_edge), {"y": sw.previous("x")}, "7s").run_to_end()


@pytest.mark.parametrize(("was", "now"), [("both", "right"), ("none", "left")])
def test_a_resume_may_change_the_earlier_end_and_the_number_of_rows(was, now, tmp_path):
    def graph(n, closed, min_rows):
        rows = around("2024-10-27", 0)[:n]
        return graph_of(rows, FOLDS, "1d", closed=closed, min_rows=min_rows, zone="Europe/Berlin")

    sent = len(graph(250, was, 1).run_to_end(store=tmp_path / "s.db", at_end="suspend")["out"].items)
    resumed = graph(400, now, 3).run_to_end(store=tmp_path / "s.db", resume=True)
    expected = graph(400, now, 3).run_to_end()["out"].items[sent:]
    assert resumed["out"].items[sent:] == [*map(pytest.approx, expected)] != []


@pytest.mark.parametrize("option", [{"closed": "left"}, {"min_rows": 2}, {"zone": "Europe/Berlin"}], ids=str)
def test_a_resume_that_adds_or_removes_another_option_is_refused(option, tmp_path):
    for store, was, now in ((tmp_path / "a.db", {}, option), (tmp_path / "b.db", option, {})):
        graph_of(readings(9), SUM, "1d", **was).run_to_end(store=store, at_end="suspend")
        with pytest.raises(StateError, match=f"with {next(iter(option))}"):
            graph_of(readings(9), SUM, "1d", **now).run_to_end(store=store, resume=True, allow_changed=True)


@pytest.mark.parametrize(
    ("over", "option", "said"),
    [
        ("7d", {"closed": "neither"}, '"both" or "none"'),
        (7, {"closed": "left"}, "needs a duration"),
        *[(over, {"zone": "Europe/Berlin"}, "needs whole days") for over in (7, "36h")],
        ("7d", {"zone": "Berlin"}, 'did you mean "Europe/Berlin"'),
        *[("7d", {"min_rows": n}, "whole number of rows") for n in (-1, 2.5, True, "7")],
        (7, {"min_rows": 8}, "at most 7"),
    ],
)
def test_a_wrong_option_is_refused_with_its_remedy(over, option, said):
    with pytest.raises(GraphError, match=said):
        sw.Rolling("r", SUM, over, **option)


@pytest.mark.parametrize(("over", "closed"), [(500, None), ("1h", "right")])
def test_keys_expire_by_event_time_in_runs_and_traces(over, closed):
    rows, folds = readings(70), {"first": sw.first("id"), "before": sw.previous("id")}
    expected, since_gap = [], {}
    for row in sorted(rows, key=lambda row: row["at"]):
        own = since_gap.setdefault(row["key"], [])
        if own and row["at"] - own[-1]["at"] >= 3:
            own.clear()
        expected.append(row | {"first": [*own, row][0]["id"], "before": own[-1]["id"] if own else None})
        own.append(row)
    graph = graph_of(pl.DataFrame(rows), folds, over, closed=closed, expire_after=3, expire_by="event_time", every=5)
    assert check_logic(graph["r"], rows, times=times_of(rows), lag=3, rounds=2).out["out"] == expected
    trace = graph.trace()
    assert graph.run_to_end()["out"].items == trace.results["out"] == expected
    for row in expected:
        assert min(each["at"] for each in trace.why({"id": row["id"]}).items) == rows[row["first"]]["at"]


def test_expiry_by_event_time_frees_idle_keys_and_refuses_rows_without_a_time():
    drive = Drive(sw.Rolling("r", SUM, 3, expire_after=5, expire_by="event_time"))
    assert drive.batch([{"x": 1}], [0]).advance(5).node.expired_keys == 1
    assert "event time" in str(drive.batch([{"x": 1}]).failures[0].error)
