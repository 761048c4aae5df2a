"""`follow` and `why` find what users have in their hands, and never choose among several."""

import csv
from dataclasses import dataclass
from datetime import UTC, datetime

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import streamweave_lab as sw

LINES = [
    "at,sensor name,temp",
    "2024-06-01 06:00:00,a,1.5",
    "2024-06-01 06:10:00,b,",
    "2024-06-01 06:20:00,a,1.5",
    "2024-06-01 07:05:00,b,4",
    "2024-06-01 06:30:00,a,0.1",
    "2024-06-01 07:10:00,a,0.2",
]


@pytest.fixture
def path(tmp_path):
    (tmp_path / "rows.csv").write_text("\n".join(LINES) + "\n")
    return tmp_path / "rows.csv"


@pytest.fixture
def frame(path):
    return pd.read_csv(path, parse_dates=["at"])


def traced(source, *steps, **options):
    for step in (*steps, sw.Collect("out")):
        source = source >> step
    return sw.Graph("g", source).trace(**options)


ROW_OF = {
    "iloc": lambda frame, index: frame.iloc[index],
    "one-row frame": lambda frame, index: frame.iloc[[index]],
    "itertuples": lambda frame, index: list(frame.itertuples())[index],
    "record": lambda frame, index: frame.to_dict("records")[index],
    "with a new column": lambda frame, index: frame.assign(hour=6).iloc[index],
    "polars": lambda frame, index: pl.from_pandas(frame)[index],
    "arrow": lambda frame, index: pa.Table.from_pandas(frame).slice(index, 1),
    "DictReader": lambda frame, index: list(csv.DictReader(LINES))[index],
    "time as text": lambda frame, index: {"at": LINES[index + 1][:16]},
}


@pytest.mark.parametrize("kind", ROW_OF)
def test_a_row_is_found_in_every_form_that_users_have(kind, frame, path):
    for source in (sw.Replay("rows", frame), sw.connectors.CSV("rows", path, time="at", zone="UTC")):
        trace = traced(source)
        assert [trace.follow(ROW_OF[kind](frame, index)).n for index in range(6)] == [1, 2, 3, 4, 5, 6]


def test_a_row_of_pandas_is_found_among_rows_of_texts(frame, path):
    trace = traced(sw.connectors.CSV("rows", path))
    for table in (frame, pd.read_csv(path)):
        assert [trace.follow(table.iloc[index]).n for index in range(6)] == [1, 2, 3, 4, 5, 6]


def test_rows_that_differ_only_in_their_time_index_are_told_apart(frame):
    frame = frame.set_index("at")
    trace = traced(sw.Replay("rows", frame, time="at", zone="UTC"))
    assert trace.follow(frame.iloc[2]).n == trace.follow(list(frame.itertuples())[2]).n == 3


@dataclass
class Reading:
    name: str
    value: float


class Plain:
    def __init__(self, name):
        self.name = name


@pytest.mark.parametrize(
    "items",
    [
        [1.0, float("nan"), 0],
        ["1", "1.0", "one"],
        [Reading("a", float("nan")), Reading("b", float("nan"))],
        [Plain("a"), Plain("a")],
        [np.array([1, 2]), np.array([1, 3])],
        [{"v": np.array([1, 2])}, {"v": np.array([1, 3])}],
        [{"id": 1}, {"id": 1, "more": 2}, {}],
        [{"id": 2**60}, {"id": 2**60 + 1}],
        [pd.DataFrame({"a": [1, 2]}), pd.DataFrame({"a": [1, 3]}), pd.Series([1, 3]), 1],
        [{1}, {2}, b"a", None],
    ],
)
def test_each_item_of_a_list_is_found(items):
    trace = traced(sw.Replay("rows", items))
    assert [trace.follow(item).n for item in items] == list(range(1, len(items) + 1))


@pytest.mark.parametrize(
    ("items", "wanted"),
    [
        ([5, 6, 5], 5),
        ([1, 0, True], 1),
        ([{"a": 1}, {"a": 2}, {"a": 1}], {"a": 1}),
        ([Reading("a", 1), Reading("b", 2), Reading("a", 3)], {"name": "a"}),
    ],
)
def test_none_of_several_is_chosen_without_its_number(items, wanted):
    trace = traced(sw.Replay("rows", items))
    with pytest.raises(ValueError, match="has 2 such items, with the numbers 1, 3; give only one of these, as in n=1"):
        trace.follow(wanted)
    assert trace.follow(n=3).n == 3
    with pytest.raises(ValueError, match="give either the item or its number"):
        trace.follow(wanted, n=2)


def hourly(fold):
    return sw.Window("hours", fold, sw.Tumbling("1h"), key="sensor name")


@pytest.mark.parametrize(
    "step",
    [
        hourly({"mean": sw.mean("temp"), "n": sw.count()}),
        hourly(sw.count()),
        sw.Map("pair", lambda row: (row["at"], row["temp"])),
        sw.Map("minute", lambda row: row["at"].hour * 60 + row["at"].minute),
    ],
    ids=["rows", "results", "tuples", "numbers"],
)
def test_a_result_of_another_run_is_found_as_an_item_and_as_a_row(step, frame):
    rows = sw.Replay("rows", frame, time="at", zone="UTC", lag="1h")
    graph = sw.Graph("g", rows >> step >> sw.Collect("out"), step >> sw.Latest("last", key=lambda _: "all"))
    run, trace = graph.run_to_end(), graph.trace()
    table = run["out"].to_pandas()
    for index, row in enumerate(table.itertuples()):
        for wanted in (run["out"].items[index], row, table.iloc[index], table[index : index + 1]):
            assert trace.why(wanted).result == trace.results["out"][index]
    for wanted in (run["last"].items["all"], run["last"].to_pandas()):
        assert trace.why(wanted).result == trace.results["last"][-1]


def test_a_window_is_found_by_its_start_as_one_would_type_it(frame):
    trace = traced(sw.Replay("rows", frame, time="at", zone="UTC"), hourly({"n": sw.count()}))
    for start in ("2024-06-01 06:00", "2024-06-01T08:00+02:00", datetime(2024, 6, 1, 6, tzinfo=UTC)):
        assert trace.why({"sensor name": "a", "start": start}).numbers == [1, 3]


def test_a_sum_is_found_although_its_last_digit_differs():
    trace = traced(sw.Replay("rows", [{"sum": 0.1 + 0.2}, {"sum": 0.3001}]))
    assert trace.why({"sum": 0.3}).n == 1


def test_each_mistake_is_told_what_to_do(frame):
    trace = traced(sw.Replay("rows", frame, time="at", zone="UTC"), hourly({"n": sw.count()}), items=5)
    mistakes = {
        "that is a result, so give it to .why()": lambda: trace.follow(trace.results["out"][0]),
        "that is an item of a source, so give it to .follow()": lambda: trace.why(frame.iloc[0]),
        "only the first 5 items; trace more with items=": lambda: trace.follow(frame.iloc[5]),
        "they are numbered from 1 to 5": lambda: trace.follow(n=0),
        "Give fields as a dict, or a number, as in n=1": lambda: trace.follow(3),
        "n=1; item 1 is {'at': 2024-06-01 06:00:00,": lambda: trace.follow({"tepm": None}),
        "the table has 6 rows; give one": lambda: trace.follow(frame),
        "give either the result or its number": trace.why,
    }
    for remedy, mistake in mistakes.items():
        with pytest.raises(ValueError) as raised:  # noqa: PT011 - the next line checks it
            mistake()
        assert remedy in str(raised.value)


def test_the_texts_name_a_day_once_and_lead_to_the_late_row(frame):
    trace = traced(sw.Replay("rows", frame, time="at", zone="UTC", lag="2min"), hourly({"n": sw.count()}))
    moved = "when item 4 (time 07:05:00, lag 2 minutes) moved the watermark of rows to 07:03:00."
    assert repr(trace) == "Trace of g: 6 items, 4 results, 1 late.\nLate: item 5; follow(n=5) says why."
    assert repr(trace.follow(n=5)).splitlines() == [
        "Item 5 of rows, time 2024-06-01 06:30:00 UTC",
        "  rows.out  {'at': 2024-06-01 06:30:00, 'sensor name': 'a', 'temp': 0.1}",
        f"End: late at hours: its window 06:00:00 to 07:00:00 closed {moved}",
        "Item 4 is {'at': 2024-06-01 07:05:00, 'sensor name': 'b', 'temp': 4.0}",
    ]
    assert repr(trace.why(n=1)).splitlines()[1:] == [
        f"hours sent the window 2024-06-01 06:00:00 UTC to 07:00:00 {moved}",
        "Item 4 is {'at': 2024-06-01 07:05:00, 'sensor name': 'b', 'temp': 4.0}",
        "It is made of 2 items:",
        "  item 1, time 06:00:00: {'at': 2024-06-01 06:00:00, 'sensor name': 'a', 'temp': 1.5}",
        "  item 3, time 06:20:00: {'at': 2024-06-01 06:20:00, 'sensor name': 'a', 'temp': 1.5}",
        "It lacks 1 item that came too late:",
        "  item 5, time 06:30:00: {'at': 2024-06-01 06:30:00, 'sensor name': 'a', 'temp': 0.1}",
    ]
    assert trace.follow(trace.follow(n=5).closed_by).n == 4


def test_the_way_of_an_item_says_so_if_the_cut_has_closed_its_window():
    trace = traced(
        sw.Replay("rows", [1, 12, 13, 14], time=float), sw.Window("w", sw.count(), sw.Tumbling("10s")), items=3
    )
    assert [trace.follow(n=n).is_cut_short for n in (1, 2, 3)] == [False, True, True]
    assert "cut short" in repr(trace.follow(12))
    assert "cut short" not in repr(trace.follow(1))
    assert "To see more, give items=, up to 10,000." in repr(trace)


def joined(**options):
    join = sw.IntervalJoin("join", "id", "id", within=(0, 5))
    orders = sw.Replay("orders", [{"id": 1, "at": 0}, {"id": 2, "at": 10}], time="at")
    payments = sw.Replay("payments", [{"id": 3, "at": 11}, {"id": 2, "at": 12}], time="at")
    return sw.Graph("g", orders >> join.left, payments >> join.right, join >> sw.Collect("out")).trace(**options)


def test_an_item_whose_partner_comes_after_the_cut_is_not_simply_called_unmatched():
    cut, whole = joined(items=3).follow({"at": 10}), joined().follow({"at": 10})
    assert "join found no partner for it, and join.left_only leads to no node" in repr(cut)
    assert (cut.is_cut_short, whole.is_cut_short, len(whole.results["out"])) == (True, False, 1)


def test_equal_fields_in_two_sources_are_told_apart_by_their_sources():
    with pytest.raises(ValueError, match=r"numbers 3 \(orders\), 4 \(payments\)"):
        joined().follow({"id": 2})


def test_answers_about_given_items_say_that_a_run_has_others():
    rows, tens = sw.Replay("rows", [12, 3], time=float), sw.Window("w", sw.count(), sw.Tumbling("10s"))
    trace = traced(rows, tens)
    assert "inputs=" not in repr(trace.follow(3))
    trace = traced(rows, tens, inputs={"rows": [3]})
    assert "This holds for the items of inputs=" in repr(trace.follow(3))
    assert "This holds for the items of inputs=" in repr(trace.why(n=1))


def test_a_number_in_the_place_of_a_configuration_gets_a_hint():
    graph = sw.Graph("g", sw.Replay("rows", [1]) >> sw.Collect("out"))
    with pytest.raises(TypeError, match=r"trace\(items=3000\)"):
        graph.trace(3000)


def test_a_window_over_midnight_names_both_days():
    rows = sw.Replay("rows", ["2024-06-01T23:30Z", "2024-06-02T00:10Z", "2024-06-01T23:40Z"], time=str)
    text = repr(traced(rows, sw.Window("hours", sw.count(), sw.Tumbling("1h"))).follow(n=3))
    assert "its window 23:00:00 to 2024-06-02 00:00:00 UTC closed when item 2 (time 00:10:00," in text


def test_the_table_has_the_late_rows_with_their_numbers(frame):
    rows = sw.Replay("rows", frame, time="at", zone="UTC")
    table = traced(rows, sw.Map("copy", dict), hourly(sw.count())).to_pandas()
    (late,) = table[table.end == "late"].itertuples()
    assert (late.n, late.port, late.time, late.item["temp"]) == (5, "copy.out", pd.Timestamp("2024-06-01 06:30Z"), 0.1)
    assert late.reason.startswith("late at hours: its window 2024-06-01 06:00:00 UTC to 07:00:00 closed when item 4")


def test_a_result_says_whether_it_was_early_due_or_a_correction():
    rows = sw.Replay("rows", [1, 12, 3], time=float, every=2)
    trace = traced(rows, sw.Window("tens", sw.count(), sw.Tumbling("10s"), early=1, allowed_lateness=5))
    first_window = [repr(trace.why(n=n)) for n, each in enumerate(trace.results["out"], 1) if each.start == 0]
    assert [text.splitlines()[1].removeprefix("tens sent the window 0 s to 10 s ") for text in first_window] == [
        "as an early result after item 1.",
        "when item 2 (time 12 s, lag 0 s) moved the watermark of rows to 12 s.",
        "as a correction after item 3.",
    ]


def test_an_item_without_a_partner_names_the_item_that_ended_its_wait():
    join = sw.IntervalJoin("join", abs, abs, within=(0, 5))
    left, right = sw.Replay("left", [1, 30], time=float), sw.Replay("right", [2, 20], time=float)
    wires = (left >> join.left, right >> join.right, join >> sw.Count("pairs"), join.left_only >> sw.Count("alone"))
    trace = sw.Graph("g", *wires).trace()
    assert repr(trace).startswith("Trace of g: 4 items, 2 results (0 at pairs, 2 at alone)")
    assert "\njoin sent it when item 4 (time 20 s, lag 0 s) moved the watermark of right to 20 s.\n" in repr(
        trace.why(1)
    )


def test_a_way_lists_the_first_three_windows_of_an_item():
    trace = traced(sw.Replay("rows", [1], time=float), sw.Window("w", sw.count(), sw.Sliding("5s", every=1)))
    lines = repr(trace.follow(1)).splitlines()
    assert [line[12:24] for line in lines[2:6]] == ["WindowResult"] * 3 + ["and 2 more"]
