"""The meaning of a value in expressions, keys and aggregates. DuckDB judges it."""

import warnings
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from zoneinfo import ZoneInfo

import duckdb
import pandas as pd
import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.values.equality import join_key
from streamweave_lab.graph.values.kinds import never_equal

c = sw.col
BERLIN = ZoneInfo("Europe/Berlin")
NIGHT = [datetime(2024, 10, 26, 23, 30, tzinfo=UTC) + timedelta(minutes=40 * n) for n in range(5)]
TABLE = pa.table(
    {
        "n": [5, -25, 4, None, 0],
        "x": [2.5, -0.285, 3.5, None, 2.675],
        "single": pa.array([0.1, 0.2, 19.99, None, 0.5], pa.float32()),
        "price": [Decimal("19.99"), Decimal("0.10"), Decimal("-2.50"), None, Decimal("5.00")],
        "text": ["2.5", " 7 ", "1e3", None, "-0.5"],
        "day": [date(2024, 3, n) for n in range(1, 5)] + [None],
        "local": [datetime(2024, 3, 1, 12 * (n % 2)) for n in range(5)],
        "moment": pa.array(NIGHT, pa.timestamp("us", "Europe/Berlin")),
        "later": pa.array(NIGHT[::-1], pa.timestamp("us", "Europe/Berlin")),
        "place": [{"city": "Ulm"}, {"city": None}, None, {"city": "Rom"}, {"city": "Ulm"}],
    }
)
QUESTIONS = {
    "price = 19.99": c("price") == 19.99,
    "price IN (0.1, 5)": c("price").is_in([0.1, 5]),
    "price * 1.19": c("price") * 1.19,
    "price < x": c("price") < c("x"),
    "price + x": c("price") + c("x"),
    "single <= 0.1": c("single") <= 0.1,
    "single > 0.2": c("single") > 0.2,
    "single IN (19.99, 0.5)": c("single").is_in([19.99, 0.5]),
    "n = '5'": c("n") == "5",
    "day = TIMESTAMP '2024-03-01'": c("day") == datetime(2024, 3, 1),
    "local = DATE '2024-03-01'": c("local") == date(2024, 3, 1),
    "local IN (DATE '2024-03-01')": c("local").is_in([date(2024, 3, 1)]),
    "day = local": c("day") == c("local"),
    "day + INTERVAL 5 HOUR": c("day") + timedelta(hours=5),
    "moment < later": c("moment") < c("later"),
    "moment = TIMESTAMPTZ '2024-10-27 01:30Z'": c("moment") == NIGHT[3],
    "later - moment": c("later") - c("moment"),
    "epoch(moment + INTERVAL 1 HOUR) - epoch(later)": (c("moment") + timedelta(hours=1) - c("later")) / timedelta(0, 1),
    "(n & 4) = 4": (c("n") & 4) == 4,
    "n | 1": c("n") | 1,
    "CASE WHEN x >= 0 THEN sqrt(x) END": c("x") ** 0.5,
    "round(x)": c("x").round(),
    "round(x, 2)": round(c("x"), 2),
    "round(n, -1)": c("n").round(-1),
    "round(price, 1)": c("price").round(1),
    "x::BIGINT": c("x").cast(int),
    "price::BIGINT": c("price").cast(int),
    "text::BIGINT": c("text").cast(int),
    "text::DOUBLE": c("text").cast(float),
    "n::VARCHAR": c("n").cast(str),
    "n::BOOLEAN::VARCHAR": c("n").cast(bool).cast(str),
    "local::DATE": c("local").cast(date),
    "day::TIMESTAMP": c("day").cast(datetime),
    "coalesce(x, 0)": c("x").fill_null(0),
    "coalesce(n, 7)": c("n").fill_null(7),
    "coalesce(text, 'none')": c("text").fill_null("none"),
    "place.city": c("place")["city"],
}


def results(rows, *nodes, **options):
    """Return what comes out of the nodes, and the warnings of the run."""
    path = sw.Replay("rows", rows, **options)
    for node in nodes:
        path = path >> node
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        run = sw.Graph("values", path >> sw.Collect("out")).run_to_end()
    assert len(caught) <= sum(event.level == "warning" for event in run.events)
    return run["out"].items, [event.message for event in run.events if event.level == "warning"]


@pytest.fixture(scope="module")
def database():
    with duckdb.connect() as connection:
        connection.register("given", TABLE)
        yield connection


@pytest.mark.parametrize("sql", QUESTIONS)
def test_an_expression_gives_what_duckdb_gives_on_rows_and_on_columns(database, sql):
    expected = [value for (value,) in database.execute(f"SELECT {sql} FROM given").fetchall()]
    assert results(TABLE.to_pylist(), sw.Map("value", QUESTIONS[sql])) == (expected, [])
    each_row = sw.Window("value", {"it": sw.max(QUESTIONS[sql])}, sw.Tumbling("1min"))
    rows, said = results(TABLE, each_row, time="moment")
    assert ([row["it"] for row in rows], said) == (expected, [])


def test_times_of_the_repeated_hour_are_keys_of_their_own_and_in_order():
    rows = [{"at": datetime(2024, 10, 27, 2, minute, fold=fold, tzinfo=BERLIN)} for minute, fold in ((50, 0), (10, 1))]
    rows += [{"at": rows[1]["at"].replace(fold=0)}, {"at": rows[1]["at"].astimezone(UTC)}]
    out, _ = results(rows, sw.Reduce("so_far", {"n": sw.count_distinct("at"), "last": sw.max("at")}))
    assert (out[-1]["n"], out[-1]["last"].timestamp()) == (3, rows[1]["at"].timestamp())
    assert len(results(rows, sw.Deduplicate("once", key="at", within=86400), time="at", lag="1d")[0]) == 3


def test_a_key_of_the_repeated_hour_keeps_its_zone_in_a_data_frame():
    counts = sw.Reduce("counts", {"n": sw.count()}, key="moment")
    run = sw.Graph("zone", sw.Replay("rows", TABLE) >> counts >> sw.Collect("out")).run_to_end()
    assert run["out"].to_pandas()["moment"].astype(str).tolist() == TABLE.to_pandas()["moment"].astype(str).tolist()


TEXTS = [{"a": "9", "b": "10", "paid": "no"}, {"a": "100", "b": "20", "paid": "yes"}]


@pytest.mark.parametrize(
    ("node", "words"),
    [
        (lambda: sw.Map("it", c("a") + c("b")), "joins numbers as text"),
        (lambda: sw.Filter("it", c("a") > c("b")), "orders numbers as text"),
        (lambda: sw.Reduce("it", {"most": sw.max("a")}), "orders numbers as text"),
        (lambda: sw.Reduce("it", {"most": sw.max_by("a", pick="b")}), "orders numbers as text"),
        (lambda: sw.TopK("it", 1, by="a"), "orders numbers as text"),
        (lambda: sw.Filter("it", c("paid")), 'text such as "no"'),
        (lambda: sw.Filter("it", c("paid") == 1), "text never equals a number"),
        (lambda: sw.Filter("it", c("paid").is_in([1, 2])), "text never equals a number"),
    ],
)
def test_text_that_is_used_as_something_else_gets_one_warning_with_the_remedy(node, words):
    _, [said] = results(TEXTS * 3, node())
    assert said.startswith("it: ")
    assert words in said
    assert "types=" in said


def test_text_that_is_meant_as_text_gets_no_warning():
    assert results(TEXTS, sw.Map("it", c("a").cast(str) + c("b"))) == (["910", "10020"], [])
    assert results(TEXTS, sw.Reduce("it", {"most": sw.max("paid")}))[1] == []
    assert results([{"paid": "false"}, {"paid": "Ann"}], sw.Filter("it", "paid")) == ([{"paid": "Ann"}], [])


@pytest.mark.parametrize(
    ("expression", "words"),
    [
        (c("a") * 2, "text cannot be calculated with.*types="),
        (c("a") & 4, "bits of whole numbers.*types="),
        (c("a").cast(float) % 0, r"% 0: division by zero; filter out"),
        (c("a").cast(Decimal) % 0, r"% 0: division by zero; filter out"),
        (c("a").round(), "only numbers can be rounded.*types="),
        (c("paid").cast(int), "'no' cannot be read as int"),
        ((c("a").cast(float) / 2) & 4, "bits of whole numbers"),
    ],
    ids=str,
)
def test_a_value_that_an_expression_cannot_take_is_refused(expression, words):
    with pytest.raises(RunFailedError, match=words):
        results(TEXTS, sw.Map("it", expression))


@pytest.mark.parametrize(
    "mistake", [lambda a: a.cast("int"), lambda a: a.fill_null(None), lambda a: a.round(1.5), lambda a: a[0]]
)
def test_a_wrong_argument_of_a_method_is_refused_at_once(mistake):
    with pytest.raises(GraphError, match=r"col\('a'\).* needs "):
        mistake(c("a"))


def test_numbers_and_blank_text_can_be_cast_to_dates():
    assert [c("a").cast(date)({"a": each}) for each in (20240301, "2024-03-01", " ")] == [date(2024, 3, 1)] * 2 + [None]


def test_iso_texts_are_compared_as_times():
    rows = [{"at": f"2024-07-01T{hour:02}:00:00+02:00"} for hour in (8, 12, 15)]
    assert results(rows, sw.Map("it", c("at") >= "2024-07-01 12:00")) == ([False, True, True], [])
    assert results(rows, sw.Map("it", c("at") == "2024-07-01T10:00Z")) == ([False, True, False], [])


@pytest.mark.parametrize("given", [list, pd.DataFrame])
@pytest.mark.parametrize(
    ("texts", "words"),
    [
        (["$1,200.50", "$3.00"], "make numbers of them in a function"),
        (["9%", "45%"], "make numbers of them in a function"),
        (["2024-10-27T02:50+02:00", "2024-10-27T02:10+01:00"], "add .cast(datetime)"),
    ],
)
def test_amounts_and_times_that_are_ordered_as_text_get_a_warning(given, texts, words):
    most = sw.Window("it", {"most": sw.max("text")}, sw.Tumbling("1min"))
    _, [said] = results(given([{"at": 1, "text": text} for text in texts]), most, time="at")
    assert words in said


def test_a_whole_number_that_fills_a_column_of_floats_becomes_a_float():
    rows, _ = results(pd.DataFrame({"tax": [None, 2.5]}), sw.Assign("it", tax=c("tax").fill_null(0)))
    assert repr(rows) == "[{'tax': 0.0}, {'tax': 2.5}]"


@pytest.mark.parametrize("given", [list, pd.DataFrame])
def test_a_local_time_of_the_repeated_hour_is_found_between_earlier_ones(given):
    rows = given([{"at": datetime(2024, 10, 27, hour, 30)} for hour in (0, 0, 0, 2, 1)])
    _, [said] = results(rows, sw.Filter("all", ~c("at").is_null()), time="at", zone="Europe/Berlin")
    assert "02:30 came twice" in said


def test_times_with_an_offset_get_no_warning_of_the_repeated_hour():
    assert results([{"at": at.isoformat()} for at in NIGHT], time="at", zone="Europe/Berlin")[1] == []


OPTIONAL = [{"at": 1}, {"at": 2, "temp": 20.0, "place": {"city": "Ulm"}}, {"at": 3, "place": {}}]


@pytest.mark.parametrize("given", [list, iter])
def test_a_field_that_only_some_rows_have_is_missing_in_the_others(given):
    assert results(given(OPTIONAL), sw.Map("it", c("temp").is_null())) == ([True, False, True], [])
    assert results(given(OPTIONAL), sw.Map("it", c("place")["city"])) == ([None, "Ulm", None], [])


def test_a_name_that_no_row_has_fails_at_once_if_the_source_knows_that():
    for rows in (OPTIONAL[1:], pd.DataFrame(OPTIONAL)):
        with pytest.raises(RunFailedError, match="no field 'tmep'; did you mean 'temp'"):
            results(rows, sw.Filter("all", c("at") > 0), sw.Map("it", "tmep"))


def test_a_name_that_no_row_has_had_is_reported_although_another_node_has_seen_it():
    renamed = sw.Map("renamed", lambda row: {"temps": row["temp"]})
    _, said = results(OPTIONAL, sw.Filter("known", ~c("temp").is_null()), renamed, sw.Map("it", "temp"))
    assert said == ["it: the field 'temp' was found in no item so far, and counts as missing; did you mean 'temps'?"]


def test_a_field_that_some_row_of_a_list_has_is_never_reported():
    assert results(OPTIONAL, sw.Filter("it", (c("at") == 2) | (c("temp") > 0)))[1] == []


def test_a_window_without_values_does_not_turn_a_later_sum_of_decimals_into_floats():
    rows = [{"at": 10 * n, "price": price} for n, price in enumerate([None, Decimal("1.10"), Decimal("2.20")])]
    sums = [sw.Window(f"every_{size}", {"price": sw.sum("price")}, sw.Tumbling(size)) for size in ("10s", "1min")]
    assert results(rows, *sums, time="at")[0][0]["price"] == Decimal("3.30")


@pytest.mark.parametrize("key", [None, "at"])
def test_a_name_that_no_row_has_is_reported_on_shards_too(key):
    rows = sw.Replay("rows", iter([{"at": n} for n in range(40)]))
    graph = sw.Graph("shards", rows >> sw.Reduce("it", {"n": sw.count("price")}, key=key) >> sw.Count("n"))
    with pytest.warns(RuntimeWarning, match="'price' was found in no item"):
        graph.run_to_end(shards=2)


def test_a_misspelt_name_is_reported_while_the_source_goes_on():
    run = sw.Graph(
        "slow", sw.Replay("rows", iter([{"temp": 1}] * 20), every=1) >> sw.Map("it", "tmep") >> sw.Count("n")
    )
    with pytest.warns(RuntimeWarning, match="did you mean 'temp'"):
        newest_first = [event.event for event in run.run_to_end().events]
    assert newest_first.index("source.ended") < newest_first.index("data.no_such_field")


def test_first_and_last_by_a_field_do_not_depend_on_the_order_of_arrival():
    trades = pd.DataFrame({"at": [2, 1, 0, 4, 4, 3], "price": [11, 10, None, 13, 14, 12]})
    bars = {"open": sw.first("price", by="at"), "close": sw.last("price", by="at")}
    expected = trades.sort_values("at", kind="stable")["price"].dropna().iloc[[0, -1]].tolist()
    for rows in (trades, trades.to_dict("records")):
        for size in (sw.Tumbling("1min"), sw.Session("1min")):
            [row], said = results(rows, sw.Window("bars", bars, size), time="at", lag=10)
            assert ([row["open"], row["close"]], said) == (expected, [])


def test_equal_values_of_different_types_have_one_key_in_joins():
    for equal in ([7, 7.0, Decimal(7)], [19.99, Decimal("19.99")], [date(2024, 3, 1), datetime(2024, 3, 1)]):
        assert len({join_key(("a", value)) for value in equal}) == 1
    assert [join_key(value) for value in (None, float("nan"), (1, None))] == [None] * 3
    assert never_equal(("a", 7), ("a", "7")) == "a number never equals text"
    assert never_equal(7, Decimal(8)) is None
