"""Windows warn once where their results would surprise, and the option that they name settles it."""

import sqlite3
import warnings
from datetime import timedelta
from random import Random

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import JSONLinesFile, SQLiteTable
from streamweave_lab.errors import GraphError
from tests.examples import examples


def ran(*paths, **options):
    """Return a finished run, and the texts of its warnings."""
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        run = sw.Graph("g", *paths).run_to_end(**options)
    return run, [str(each.message) for each in caught]


def said_of(source, size, **options):
    return ran(source >> sw.Window("w", {"n": sw.count()}, size) >> sw.Count("out"), **options)[1]


def hours(zone=None, begin="2024-03-01", n=48):
    return pd.DataFrame({"at": pd.date_range(begin, periods=n, freq="h", tz=zone)})


# --- Zones and weeks ---

NEW_YORK = hours("America/New_York")
ZONED = {
    "zone=": lambda: sw.Replay("rows", hours(), time="at", zone="America/New_York"),
    "column": lambda: sw.Replay("rows", NEW_YORK, time="at"),
    "text": lambda: sw.Replay("rows", [{"at": at.isoformat()} for at in NEW_YORK["at"]], time="at"),
    "function": lambda: sw.Replay("rows", [(1, at) for at in NEW_YORK["at"]], time=lambda row: row[1]),
    "behind a window": lambda: sw.Replay("rows", NEW_YORK, time="at") >> sw.Window("h", sw.count(), sw.Tumbling("1h")),
    "local window": lambda: (
        sw.Replay("rows", hours("UTC"), time="at") >> sw.Window("d", sw.count(), sw.Calendar("day", zone="Asia/Tokyo"))
    ),
}


@pytest.mark.parametrize("source", ZONED)
def test_days_of_utc_are_warned_of_if_the_times_have_another_zone(source):
    (said,) = said_of(ZONED[source](), sw.Tumbling("1d"))
    assert "w: its windows follow UTC" in said
    assert 'zone="UTC"' in said


@pytest.mark.parametrize(
    ("frame", "size", "remedy"),
    [
        (NEW_YORK, sw.Tumbling("1d"), 'sw.Calendar("day", zone="America/New_York")'),
        (NEW_YORK, sw.Tumbling("6h"), 'give its size zone="America/New_York"'),
        (NEW_YORK, sw.Sliding("2d", every="1d"), 'offset="300min"'),
        (hours("Europe/Berlin"), sw.Calendar("month"), 'give its size zone="Europe/Berlin"'),
        (hours("Europe/London", "2024-01-01", 8784)[::25], sw.Calendar("day"), 'zone="Europe/London"'),
        (hours("Asia/Kolkata"), sw.Tumbling("1h"), 'zone="Asia/Kolkata"'),
        (
            hours("UTC"),
            sw.Tumbling("7d"),
            'begin on Thursday, as 1970 did. For Monday, use the size sw.Calendar("week")',
        ),
        (NEW_YORK, sw.Tumbling("1w", zone="America/New_York"), 'sw.Calendar("week", zone="America/New_York")'),
        (hours("UTC"), sw.Sliding("4w", every="1w"), 'For Monday, use offset="4d"'),
    ],
)
def test_the_warning_names_the_remedy_for_each_size(frame, size, remedy):
    (said,) = said_of(sw.Replay("rows", frame, time="at"), size)
    assert remedy in said


@pytest.mark.parametrize(
    ("frame", "size"),
    [
        (NEW_YORK, sw.Tumbling("1d", zone="UTC")),
        (NEW_YORK, sw.Tumbling("1w", offset=0)),
        (NEW_YORK, sw.Sliding("2w", every="1w", offset=0)),
        (NEW_YORK, sw.Calendar("week", zone="America/New_York")),
        (NEW_YORK, sw.Tumbling("1h")),
        (NEW_YORK, sw.Tumbling("7min")),
        (NEW_YORK, sw.Sliding("1w", every="1h")),
        (NEW_YORK, sw.Calendar("month")),
        (NEW_YORK[9:17], sw.Tumbling("1d")),
        (hours("UTC"), sw.Tumbling("1d")),
        (hours("Europe/London"), sw.Tumbling("1d")),
    ],
)
def test_nothing_is_said_if_the_user_has_chosen_or_no_item_would_move(frame, size):
    assert said_of(sw.Replay("rows", frame, time="at"), size) == []


def test_a_window_join_and_a_window_on_shards_are_warned_of_too():
    join, rows = sw.WindowJoin("w", "at", "at", sw.Tumbling("1d")), ZONED["column"]()

    (said,) = ran(rows >> join.left, rows >> join.right, join >> sw.Count("out"))[1]

    assert set(said_of(rows, sw.Tumbling("1d"), shards=2)) == {said}


def test_a_run_resumes_after_its_size_was_given_the_zone_utc(tmp_path):
    said_of(sw.Replay("rows", NEW_YORK[:30], time="at"), sw.Tumbling("1d"), store=tmp_path, at_end="suspend")

    assert said_of(ZONED["column"](), sw.Tumbling("1d", zone="UTC"), store=tmp_path, resume=True) == []


# --- Results that are sent again ---

VISITS = [{"at": 10 * n + (70 if n % 3 == 0 else 0), "page": n % 2} for n in range(60)]
MINUTE = sw.Tumbling("1min")


def minutes(size=MINUTE, **options):
    window = sw.Window("minutes", {"n": sw.count()}, size, key="page", **options)
    return sw.Replay("rows", VISITS, time="at") >> window


def board(key=("page", "start")):
    return sw.Latest("sink", key=key)


@pytest.mark.parametrize(
    ("nodes", "problem"),
    [
        ([sw.Window("days", sw.sum("n"), sw.Tumbling("1d")), board(None)], "days takes each version for a new item"),
        ([sw.Reduce("total", sw.sum("n")), board(None)], "total takes each version"),
        ([sw.Map("same", dict), sw.TopK("top", 3, by="n"), board(None)], "top takes each version"),
        ([sw.Count("sink")], "sink takes each version"),
        ([sw.Collect("sink")], "sink keeps every version in its items and to_pandas()"),
        ([board(["start", "n"])], "its key has the value of a result"),
        ([board("page")], "sink lets a correction overwrite the result of a later window"),
        ([sw.Filter("few", sw.col("n") < 3), board()], "sink keeps an old version if few leaves the new one out"),
    ],
)
def test_a_node_that_would_go_wrong_is_named_at_the_start(nodes, problem):
    path = minutes(allowed_lateness="2min")
    for node in nodes:
        path >>= node

    (said,) = ran(path)[1]

    assert "minutes sends results again because of allowed_lateness=" in said
    assert problem in said
    assert "add final=True in minutes" in said


def test_files_and_tables_without_a_key_are_named_in_one_warning(tmp_path):
    counts = minutes(early=5, allowed_lateness="2min")
    table = SQLiteTable("table", tmp_path / "site.db", "results")

    (said,) = ran(counts >> JSONLinesFile("file", tmp_path / "out.jsonl"), counts.edges[-1].target.node >> table)[1]

    assert "file takes each version for a new item, and table takes" in said
    assert "leave out early= and add final=True" in said


def test_sinks_that_replace_by_key_and_start_are_right_and_get_no_warning(tmp_path):
    table = SQLiteTable("table", tmp_path / "site.db", "results", key=["page", "start"])
    known = sw.Filter("known", sw.col("page") >= 0)

    run, said = ran(minutes(allowed_lateness="2min") >> known >> sw.Map("same", dict) >> table, known >> board())

    db = sqlite3.connect(tmp_path / "site.db")
    assert (said, db.execute("SELECT sum(n) FROM results").fetchone()) == ([], (60,))
    db.close()
    assert run["sink"].to_pandas()["n"].sum() == 60


def test_sessions_are_warned_of_even_if_the_sink_has_a_key():
    (said,) = ran(minutes(sw.Session(gap=30), allowed_lateness="2min") >> board())[1]
    assert "sink keeps a session that has become part of another" in said


def test_final_false_keeps_every_version_without_a_warning():
    run, said = ran(minutes(allowed_lateness="2min", final=False) >> sw.Collect("out"))
    assert (said, run["out"].to_pandas()["n"].sum() > 60) == ([], True)


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("where", [{}, {"shards": 2}], ids=str)
@pytest.mark.parametrize(
    ("size", "copies"), [(MINUTE, 1), (sw.Sliding("2min", every="1min"), 2), (sw.Session(gap=25), 1)], ids=str
)
def test_final_results_add_up_to_the_items(size, copies, where):
    days = sw.Window("days", {"n": sw.sum("n")}, sw.Tumbling("1d"))

    run, said = ran(minutes(size, allowed_lateness="2min", final=True) >> days >> sw.Collect("out"), **where)

    assert (said, [row["n"] for row in run["out"].items]) == ([], [copies * len(VISITS)])


@pytest.mark.parametrize("size", [sw.Tumbling("10s"), sw.Sliding("10s", every="4s"), sw.Session(gap=4)], ids=str)
def test_final_results_are_the_last_versions_and_the_same_items_are_late(size):
    times = [3.0 * n - Random(n).choice([0, 0, 5, 12, 30]) for n in range(40)]
    final, every = (
        sw.testing.check_logic(sw.Window("w", sw.count(), size, allowed_lateness=7, final=each), times, times, rounds=2)
        for each in (True, False)
    )
    sent = every.out["out"]
    last = [a for n, a in enumerate(sent) if not any(b.start <= a.start and a.end <= b.end for b in sent[n + 1 :])]

    assert (sorted(final.out["out"]), final.late_items) == (sorted(last), every.late_items)


@pytest.mark.parametrize(
    ("options", "text"), [({"final": True, "early": 5}, "early results are not final"), ({"final": 1}, "True or False")]
)
def test_a_wrong_final_is_refused(options, text):
    with pytest.raises(GraphError, match=text):
        minutes(**options)


# --- First and last ---


def bars(rows, size, how):
    window = sw.Window("bars", how, size, key="key")
    return ran(sw.Replay("trades", rows, time="at", lag=timedelta(seconds=3)) >> window >> sw.Collect("out"))


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("table", [list, pd.DataFrame])
@pytest.mark.parametrize("size", [sw.Tumbling("10s"), sw.Sliding("10s", every="5s"), sw.Session(gap=4)], ids=str)
def test_first_and_last_warn_exactly_if_a_pane_has_items_out_of_order(size, table):
    for seed in range(examples(4)):
        draw = Random(seed)
        rows = [{"at": 2 * n - draw.choice([0, 0, 0, 0, 3, 7]), "key": draw.choice("abc")} for n in range(9)]
        panes = bars(rows, size, lambda pane: [row["at"] for row in pane.items])[0]["out"].items

        said = [text for text in bars(table(rows), size, {"close": sw.last("at")})[1] if "late" not in text]

        assert len(said) == any(times != sorted(times) for times in panes), seed
        assert all('sw.last("price", by="at")' in text for text in said)


def test_first_by_time_is_that_of_pandas_and_gets_no_warning():
    trades = pd.DataFrame({"at": [2, 1, 4, 3], "price": [11, 10, 13, 12], "key": 0})

    run, said = bars(trades, MINUTE, sw.first("price", by="at"))

    assert (said, run["out"].items[0].value) == ([], trades.sort_values("at")["price"].iloc[0])
