"""The cells of a text file become values where the graph needs values, and stay text where programs expect that."""

import json
from datetime import date, datetime
from decimal import Decimal

import duckdb
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.virtual import run_shards_to_end
from streamweave_lab.connectors import CSV, XLSX
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.connectors.redis.entries import EntryValues
from streamweave_lab.errors import RunFailedError
from streamweave_lab.graph.fields.uses import FieldUses, Use
from tests.connectors.formats.test_csv_and_xlsx import workbook

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")

col = sw.col
SHOP = "id,name,price,cap,paid,day\n1,Ann,9,10,false,2024-03-01\n2,,100,20,true,2024-03-09\n3,Cy,,30,true,2024-03-10\n"


@pytest.fixture
def saved(tmp_path):
    def saved(content, name="rows.csv"):
        (tmp_path / name).write_bytes(content.encode() if isinstance(content, str) else workbook(content))
        return tmp_path / name

    return saved


def through(source, *steps):
    for step in steps:
        source = source >> step
    return list(sw.Graph("g", source >> sw.Collect("out")).run_to_end()["out"].items)


def good_and_refused(source, step):
    run = sw.Graph("g", source >> step >> sw.Collect("out"), source.error >> sw.Collect("bad")).run_to_end()
    return list(run["out"].items), [str(each.error) for each in run["bad"].items]


# --- Uses ---


def test_expressions_on_a_file_without_types_give_what_duckdb_gives(saved):
    questions = {
        "price + cap": col("price") + col("cap"),
        "price * 2": col("price") * 2,
        "price > cap": col("price") > col("cap"),
        "price in (9, 10)": col("price").is_in([9, 10]),
        "not paid": ~col("paid"),
        "name is null": col("name").is_null(),
        "coalesce(price, 0)": col("price").fill_null(0),
        "day > date '2024-03-05'": col("day") > date(2024, 3, 5),
    }
    path, sql = saved(SHOP), duckdb.connect().sql
    for text, expression in questions.items():
        expected = [value for (value,) in sql(f"select {text} from '{path}'").fetchall()]
        assert through(CSV("rows", path), sw.Map("value", expression)) == expected, text


def test_aggregates_behind_a_filter_give_what_pandas_gives(saved):
    path = saved(SHOP)
    frame = pd.read_csv(path).query("paid")
    folds = {"top": sw.max("cap"), "sum": sw.sum("price"), "names": sw.count("name"), "least": sw.min("name")}
    [*_, got] = through(CSV("rows", path), sw.Filter("paid", "paid"), sw.Reduce("all", folds))
    assert got == {"top": frame.cap.max(), "sum": frame.price.sum(), "names": frame.name.count(), "least": "Cy"}


@pytest.mark.parametrize(
    "node",
    [
        sw.TopK("best", 1, "n"),
        sw.Reduce("best", sw.max_by("n", pick="k")),
        sw.Reduce("best", {"k": sw.last("k", by="n")}),
        sw.Window("best", {"k": sw.max_by("n", pick="k")}, sw.Counting(3)),
    ],
    ids=repr,
)
def test_numbers_are_ranked_as_numbers(saved, node):
    assert "'high'" in repr(through(CSV("rows", saved("k,n\nlow,9\nhigh,100\nmiddle,20\n")), node)[-1])


def test_columns_that_the_graph_does_not_calculate_with_stay_as_they_are(saved):
    [row] = through(CSV("rows", saved(SHOP)), sw.Filter("dear", (col("price") > 50) & (col("id") == "2")))
    assert row == {"id": "2", "name": "", "price": 100, "cap": "20", "paid": "true", "day": "2024-03-09"}


def test_a_column_that_a_function_reads_stays_text(saved):
    steps = sw.Filter("known", ~col("price").is_null()), sw.Map("stripped", lambda row: row["price"].strip())
    assert through(CSV("rows", saved(SHOP)), *steps) == ["9", "100"]


def test_texts_are_still_joined_up_with_numbers(saved):
    path = saved("row,seat\nA,12\nB,07\n")
    for types in (None, "guess"):
        assert through(CSV("rows", path, types=types), sw.Map("place", col("row") + col("seat"))) == ["A12", "B07"]
    assert through(CSV("rows", path), sw.Map("place", col("seat") + "!")) == ["12!", "07!"]
    assert through(CSV("rows", path), sw.Map("next", col("seat") + 1)) == [13, 8]


def test_a_column_that_is_added_to_a_cast_to_text_stays_text(saved):
    path = saved("row,seat\n1,12\n2,30\n")
    assert through(CSV("rows", path), sw.Map("place", col("row").cast(str) + col("seat"))) == ["112", "230"]


def test_one_source_serves_two_graphs(saved):
    source = CSV("rows", saved(SHOP))
    adding = sw.Graph("adding", source >> sw.Map("twice", col("cap") * 2) >> sw.Collect("out"))
    copying = sw.Graph("copying", source >> sw.Collect("out"))
    assert list(adding.run_to_end()["out"].items) == [20, 40, 60]
    assert copying.run_to_end()["out"].items[0]["cap"] == "10"


def test_shards_know_the_uses_on_other_shards(saved):
    for number in range(4):
        folder = saved(f"k,n\na,{10**number}\na,9\n", f"{number}.csv").parent
    top = sw.Reduce("top", {"n": sw.max("n")}, key="k")
    ran = run_shards_to_end(sw.Graph("g", CSV("rows", folder) >> top >> sw.Collect("out")), None, 3)
    assert ran["out"].items[-1]["n"] == 1000


def test_all_columns_are_guessed_for_a_lookup_but_its_key_is_like_that_of_the_table(saved):
    path = saved("sku,qty,note\n7,2,\n")
    for sku in (7, "7"):
        lookup = sw.Lookup("named", [{"sku": sku, "kind": "tea"}], on="sku")
        assert through(CSV("rows", path), lookup) == [{"sku": sku, "qty": 2, "note": None, "kind": "tea"}]


def test_a_column_that_is_replaced_is_not_judged_by_the_uses_of_the_new_one(saved):
    digits = sw.Assign("digits", size=lambda row: int(row["size"].rstrip("A")))
    assert through(CSV("rows", saved("k,size\na,12\nb,13\nc,14A\n")), digits, sw.Map("next", col("size") + 1))[2] == 15


@pytest.mark.parametrize("sku", [7, "7"])
def test_a_join_key_is_a_number_if_the_other_side_has_numbers(saved, sku):
    table = CSV("table", saved("sku,kind\n7,tea\n"), time=lambda _: 0)
    sales = sw.Replay("sales", [{"sku": sku, "at": 1}], time="at")
    named = sw.Enrich("named", lambda _, row: row["kind"], key="sku", table_key="sku")
    run = sw.Graph("g", sales >> named >> sw.Collect("out"), table >> named.table).run_to_end()
    assert list(run["out"].items) == ["tea"]


def test_the_other_side_of_a_join_may_begin_without_its_key(saved):
    table = CSV("table", saved("sku,kind\n7,tea\n"), time=lambda _: 0)
    sales = sw.Replay("sales", [{"at": 1}, {"sku": 7, "at": 2}], time="at")
    named = sw.Enrich("named", lambda _, row: row["kind"], key="sku", table_key="sku", otherwise=lambda _: "none")
    run = sw.Graph("g", sales >> named >> sw.Collect("out"), table >> named.table).run_to_end()
    assert list(run["out"].items) == ["none", "tea"]


def test_a_mapping_may_ask_for_decimals(saved):
    source = CSV("rows", saved("k,price\n" + "a,0.10\n" * 300), types={"price": Decimal})
    assert through(source, sw.Window("all", {"sum": sw.sum("price")}, sw.Counting(300)))[0]["sum"] == Decimal(30)


def parser_of(uses, findings=None):
    source = CSV("rows", __file__)
    source._uses = FieldUses(uses)
    parser = source._new_parser()
    parser.findings = findings or Findings()
    return parser


def test_a_resumed_file_has_values_also_in_a_column_that_is_used_only_now():
    first, again = parser_of({"a": Use.ORDERED}), parser_of({"a": Use.ORDERED, "b": Use.CALCULATED})
    first.begin("a,b,c\n1,2,3\n", complete=False)
    again.restore(json.loads(json.dumps(first.snapshot())))
    assert again.parse("4,5,6\n", 3) == [{"a": 4, "b": 5, "c": "6"}]


def test_a_run_that_an_earlier_release_began_keeps_its_texts_in_later_files():
    parser = parser_of({"a": Use.ORDERED}, Findings({"columns": ["first.csv", ["a", "b"]]}))
    parser.begin("a,b\n1,2\n", complete=True)
    assert parser.parse("a,b\n1,2\n", 1) == [{"a": "1", "b": "2"}]


def test_numbers_that_a_workbook_stores_as_text_are_calculated_with(saved):
    path = saved([["zip", "n"], ["01067", "10"], ["80331", 2.5], ["10115", "#DIV/0!"], ["20095", 3]], "rows.xlsx")
    good, [reason] = good_and_refused(XLSX("rows", path), sw.Filter("some", col("n") > 2))
    assert good == [{"zip": "01067", "n": 10}, {"zip": "80331", "n": 2.5}, {"zip": "20095", "n": 3}]
    assert "row 4: column 'n': '#DIV/0!' is not a number" in reason
    assert [row["n"] for row in through(XLSX("rows", path, types={"n": str}))] == ["10", "2.5", "#DIV/0!", "3"]


def test_a_key_that_a_workbook_stores_as_text_still_joins_with_texts(saved):
    table = XLSX("table", saved([["sku", "kind"], ["7", "tea"]], "rows.xlsx"), time=lambda _: 0)
    sales = sw.Replay("sales", [{"sku": "7", "at": 1}], time="at")
    named = sw.Enrich("named", key="sku", table_key="sku", flat=True)
    run = sw.Graph("g", sales >> named >> sw.Collect("out"), table >> named.table).run_to_end()
    assert run["out"].items[0]["kind"] == "tea"


def test_the_texts_of_a_log_are_calculated_with(saved):
    source = sw.connectors.Logfmt("log", saved("ms=9 id=7\nms=100 id=8\nid=9\n", "app.log"))
    assert through(source, sw.Filter("slow", col("ms") > 10)) == [{"ms": 100, "id": "8"}]


def test_the_texts_of_a_redis_entry_are_calculated_with():
    entries = EntryValues(None, {}, FieldUses({"n": Use.CALCULATED}))
    assert entries.convert([[b"id", b"7", b"n", b"10"]]) == [{"id": "7", "n": 10}]


# --- Stray cells ---


@pytest.mark.parametrize(
    ("usual", "stray", "place", "condition"),
    [
        ("20.5", "#DIV/0!", 0, col("v") > 0),
        ("20", "12x", 200, col("v") > 0),
        ("20", "-", 1200, col("v") > 0),
        ("2024-03-01", "unknown", 0, col("v") > date(2000, 1, 1)),
        ("true", "?", 5, col("v")),
        ("20.5", "sensor offline", 3, lambda row: row["v"] > 0),
    ],
)
def test_a_stray_cell_costs_only_its_row(saved, usual, stray, place, condition):
    path = saved("at,v\n" + "".join(f"{n},{stray if n == place else usual}\n" for n in range(1300)))
    good, [reason] = good_and_refused(CSV("rows", path, time="at"), sw.Filter("valid", condition))
    assert [row["at"] for row in good] == [n for n in range(1300) if n != place]
    assert reason.startswith(f"{path}, line {place + 2}: column 'v': {stray!r} is not")
    assert f"missing=[{stray!r}]" in reason


@pytest.mark.long
def test_a_stray_cell_costs_only_its_row_on_columns_and_the_remedy_works(saved):
    path = saved("at,v\n" + "".join(f"{n},{'#REF!' if n == 7 else n % 9}\n" for n in range(12_000)))
    frame = pd.read_csv(path, na_values=["#REF!"])
    hours = sw.Window("hours", {"sum": sw.sum("v"), "n": sw.count()}, sw.Tumbling("1d"))
    [row], refused = good_and_refused(CSV("rows", path, time="at"), hours)
    assert (row["sum"], row["n"], len(refused)) == (frame.v.sum(), frame.v.count(), 1)
    [row] = through(CSV("rows", path, time="at", missing=["#REF!"]), hours)
    assert (row["sum"], row["n"]) == (frame.v.sum(), len(frame))


def test_without_the_port_error_the_run_fails_at_the_stray_cell(saved):
    with pytest.raises(RunFailedError, match="line 3: column 'n': 'oops' is not a number"):
        through(CSV("rows", saved("k,n\na,1\nb,oops\nc,3\n")), sw.Reduce("all", sw.sum("n")))


def test_codes_stay_text_and_a_stray_that_nothing_reads_costs_nothing(saved):
    path = saved("at,seat,n\n" + "".join(f"{n},{n if n != 50 else '14A'},{n or '-'}\n" for n in range(100)))
    [row] = through(CSV("rows", path, time="at"), sw.Window("all", {"seat": sw.last("seat")}, sw.Tumbling("1d")))
    assert row["seat"] == "99"


def test_a_rare_word_is_data_if_the_graph_only_passes_it_on_or_expects_it(saved):
    path = saved("at,n\n" + "".join(f"{n},{n or 'several'}\n" for n in range(100)))
    assert through(CSV("rows", path, time="at"))[:2] == [{"at": 0, "n": "several"}, {"at": 1, "n": "1"}]
    assert len(through(CSV("rows", path, time="at"), sw.Filter("known", lambda row: row["n"] != "several"))) == 99


# --- Dates as numbers ---


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(
    ("cell", "date_format"),
    [(20240301, "%Y%m%d"), (202403011230, "%Y%m%d%H%M"), (20240301123005, "%Y%m%d%H%M%S"), (45352.5, "excel")],
)
def test_a_date_format_reads_times_that_are_numbers(saved, cell, date_format):
    options = {"unit": "D", "origin": "1899-12-30"} if date_format == "excel" else {"format": date_format}
    expected = pd.to_datetime(cell if date_format == "excel" else str(cell), utc=True, **options)
    rows = [{"at": cell, "n": 202411}]
    files = {
        CSV: saved(f"at,n\n{cell},202411\n"),
        XLSX: saved([["at", "n"], [cell, 202411]], "rows.xlsx"),
        sw.connectors.JSONLines: saved(json.dumps(rows[0]) + "\n", "rows.jsonl"),
        sw.connectors.JSONArray: saved(json.dumps(rows), "rows.json"),
    }
    for kind, path in files.items():
        source = kind("rows", path, time="at", zone="UTC", date_format=date_format)
        [row] = through(source, sw.Window("seconds", {"n": sw.last("n")}, sw.Tumbling(seconds=1)))
        assert (row["start"], row["n"]) == (expected, 202411), kind


def test_a_serial_date_with_few_digits_is_a_whole_second(saved):
    source = CSV("rows", saved("at,n\n45352.08333,1\n"), types={"at": datetime}, date_format="excel")
    assert through(source)[0]["at"] == datetime(2024, 3, 1, 2)
