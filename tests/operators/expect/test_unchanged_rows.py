"""An Expect changes no output, reads the cells of text files for itself, and can be a gate."""

import asyncio
import json
import random
import warnings
from contextlib import nullcontext
from datetime import date
from decimal import Decimal
from functools import partial
from unittest.mock import patch

import openpyxl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import (
    CSV,
    XLSX,
    CSVFile,
    JSONLines,
    JSONLinesFile,
    Logfmt,
    Message,
    Parquet,
    ParquetFile,
)
from streamweave_lab.errors import GraphError, RunFailedError
from streamweave_lab.graph.fields.checked_cells import RuleCells
from streamweave_lab.graph.fields.uses import FieldUses
from tests.engine.repair.shop import virtual

price, code, day, note = map(sw.col, ("price", "zip", "day", "note"))
CELLS = {
    "zip": ["01067", "80331", "04109"],
    "price": ["10.50", "7.00", "1.1", "1.10", "-2", "", "NA"],
    "day": ["2024-03-01", "2024-12-31", ""],
    "note": ["", "NA", "x", "007"],
    "qty": ["1", "2", "10"],
}
RULES = [
    price > 0,
    code.is_between(1000, 99999),
    code.str.len_chars() == 5,
    day > date(2024, 6, 1),
    note.is_not_null(),
    price < sw.col("qty"),
    sw.col("qty") == "10",
    lambda row: row.pop("qty") != "2",
    lambda row: all(row.values()),
]
STEPS = [
    lambda: sw.Filter("many", sw.col("qty") > 1),
    lambda: sw.Filter("later", sw.col("qty") > code),
    lambda: sw.Map("same", lambda row: {**row, "text": repr(row["price"])}),
    lambda: sw.Assign("twice", twice=sw.col("qty") * 2),
    lambda: sw.Select("few", "zip", "price", "qty"),
    lambda: sw.Deduplicate("once", key=["zip", "price"], within=3600),
]
SINKS = [CSVFile, JSONLinesFile, ParquetFile]


def random_source(dice, folder):
    """Write a file, and return a function that makes its source."""
    rows = [{name: dice.choice(cells) for name, cells in CELLS.items()} for _ in range(dice.choice([3, 40]))]
    kind = dice.choice([CSV, CSV, CSV, XLSX, Logfmt, JSONLines, Parquet])
    path, options = folder / f"in.{kind.__name__.lower()}", {}
    lines = [[*CELLS], *([*row.values()] for row in rows)]
    typed = [row | {"qty": int(row["qty"]), "zip": int(row["zip"])} for row in rows]
    if kind is CSV:
        options = dice.choice([{}, {}, {"types": "guess"}, {"types": {}}, {"types": {"qty": int}}])
        path.write_text("".join(",".join(line) + "\n" for line in lines))
    elif kind is XLSX:
        book = openpyxl.Workbook()
        for line in lines:
            book.active.append(line)
        book.save(path)
    elif kind is Parquet:
        table = pa.Table.from_pylist(typed)
        table = table.set_column(4, "qty", table["qty"].cast(pa.int16()))
        more = {"money": Decimal("10.50"), "small": pa.scalar(0.1, pa.float32()), "none": pa.scalar(None, pa.int8())}
        more["at"] = pa.scalar(1_700_000_000_123_456_789, pa.timestamp("ns", "Europe/Berlin"))
        for name, value in more.items():
            table = table.append_column(name, pa.repeat(value, len(rows)))
        pq.write_table(table, path)
    elif kind is Logfmt:
        path.write_text("".join(" ".join(f'{name}="{cell}"' for name, cell in row.items()) + "\n" for row in rows))
    else:
        path.write_text("".join(json.dumps(row) + "\n" for row in typed))
    return lambda: kind("in", path, **options)


def outcome(source, steps, sink, folder, *sides, **options):
    """Return the bytes that a chain writes, or that it fails."""
    path = folder / f"out.{sink.__name__[:-4].lower()}"
    chain = source
    for step in steps:
        chain >>= step
    with warnings.catch_warnings(action="ignore"):
        try:
            sw.Graph("shop", chain >> sink("out", path), *sides).run_to_end(**options)
        except RunFailedError:
            return "failed"
    return path.read_bytes() if path.exists() else b""


@pytest.mark.parametrize("seed", [*range(25), *(pytest.param(n, marks=pytest.mark.long) for n in range(25, 100))])
def test_a_random_graph_writes_the_same_bytes_with_and_without_an_expect(seed, tmp_path):
    dice = random.Random(seed)
    source, steps, sink = random_source(dice, tmp_path), dice.sample(STEPS, dice.randrange(3)), dice.choice(SINKS)
    checks = sw.Expect("checks", dict(zip("abc", dice.sample(RULES, dice.randint(1, 3)), strict=False)), at_least=0)
    checked = [step() for step in steps]
    checked.insert(dice.randint(0, len(steps)), checks)
    sides = [checks.broken >> sw.Collect("bad")] * dice.randrange(2)
    with_it, without = tmp_path / "with", tmp_path / "without"
    with_it.mkdir(), without.mkdir()
    expected = outcome(source(), [step() for step in steps], sink, without)
    assert outcome(source(), checked, sink, with_it, *sides) == expected


def gate(tmp_path, text, rule, sink=None, **options):
    """Return the run of a CSV file whose valid rows go to a sink."""
    (tmp_path / "in.csv").write_text(text)
    checks = sw.Expect("checks", valid=rule, at_least=0)
    ends = checks.valid >> (sink or sw.Collect("out")), checks.broken >> sw.Collect("bad")
    return sw.Graph("shop", CSV("in", tmp_path / "in.csv", **options) >> checks, *ends).run_to_end()


@pytest.mark.parametrize("sink", [sw.Collect, sw.Count], ids=["rows", "columns"])
@pytest.mark.parametrize(
    ("cells", "rule", "broken"),
    [
        (["10.50", "abc", "", "NA", "-1", "1.250"], price > 1, ["abc", "", "NA", "-1"]),
        (["10.50", "abc", "", "NA"], price.is_null() | (price > 1), ["abc"]),
        (["abc", "def", "ghi", "5"], price > 1, ["abc", "def", "ghi"]),
        (["1", "abc", "0"], price != 0, ["abc", "0"]),
        (["abc", "def", "ghi"], price != 0, ["abc", "def", "ghi"]),
        (["1", "n/v", "0"], (price == "n/v") | (price != 0), ["0"]),
        (["01067", "99", "1067"], price.is_between(1000, 9999), ["99"]),
        (["1.250", "10,50", "999"], price > 1000, ["10,50", "999"]),
        (["01/02/2024", "31/01/2024", "x"], price >= date(2024, 2, 1), ["31/01/2024", "x"]),
        (["01/02/2024", "02/13/2024"], price >= date(2024, 2, 1), ["01/02/2024"]),
        (["DE", "NA", ""], price.is_not_null(), [""]),
        (["1", "NA", ""], price.is_not_null(), ["NA", ""]),
        (["9", "0", "10"], price > sw.col("n"), ["0"]),
        (["a", "b"], price + sw.col("n") == "a0", ["b"]),
        (["yes", "no"], price, ["no"]),
        (["$5", "x"], price.cast(float) > 1, ["x"]),
        (["5", "1"], price > sw.setting("least", 2), ["1"]),
    ],
)
def test_a_rule_reads_cells_as_the_file_spells_them_and_one_that_it_cannot_read_breaks_it(
    tmp_path, sink, cells, rule, broken
):
    text = "n;price\n" + "".join(f"{n};{cell}\n" for n, cell in enumerate(cells))
    run = gate(tmp_path, text if "10,50" in cells else text.replace(";", ","), rule, sink("out"))
    assert [row["price"] for row in run["bad"].items] == broken
    assert run.status().node("out").items_in["in"] == len(cells) - len(broken)


def test_a_rule_reads_numbers_in_quotes_as_a_filter_does_and_leaves_the_quotes(tmp_path):
    rows = [{"price": "10.50", "who": "NA"}, {"price": 3, "who": ""}, {"price": "abc"}, {"price": "-1"}, {}, 7]
    (tmp_path / "in.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    checks = sw.Expect("checks", positive=price > 0, known=sw.col("who").is_not_null(), at_least=0)
    graph = sw.Graph("shop", JSONLines("in", tmp_path / "in.jsonl") >> checks, checks.valid >> sw.Collect("out"))
    assert graph.run_to_end()["out"].items == rows[:2]


@pytest.mark.parametrize("place", [2, 2900])
def test_a_gate_keeps_a_word_in_json_from_the_nodes_that_calculate(tmp_path, place):
    rows = [{"price": "#DIV/0!" if n == place else "2"} for n in range(3000)]
    (tmp_path / "in.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    checks = sw.Expect("checks", positive=price > 0, at_least=0)
    small = checks.valid >> sw.Filter("small", price < 9) >> sw.Count("out")
    assert sw.Graph("shop", JSONLines("in", tmp_path / "in.jsonl") >> checks, small).run_to_end()["out"].count == 2999


def test_a_rule_with_a_text_and_a_number_gets_numbers_if_a_later_node_has_them_converted(tmp_path):
    (tmp_path / "in.csv").write_text("n,price\na,2\nb,-1\n")
    checks = sw.Expect("checks", fine=(price == "free") | (price > 0), at_least=0)
    small = checks.valid >> sw.Filter("small", price < 9) >> sw.Count("out")
    assert sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> checks, small).run_to_end()["out"].count == 1


def test_a_rule_reads_the_cells_inside_an_envelope():
    message = Message(*[{"price": "2"}, *[None] * (len(Message._fields) - 1)])
    cells = RuleCells({"positive": price > 0}, {"price": (Logfmt("in", __file__), FieldUses())})
    assert (cells.rows([message]), message.value) == ([message._replace(value={"price": 2})], {"price": "2"})


def test_a_column_that_the_user_has_declared_as_text_stays_text_for_rules(tmp_path):
    assert gate(tmp_path, "n,price\n1,2\n", price > 0, types={"price": str})["out"].items == []


@pytest.mark.long
@partial(virtual, run_with=asyncio.run)
async def test_a_preview_shows_what_a_new_gate_keeps_back(tmp_path):
    (tmp_path / "in.csv").write_text("n,price\n" + "1,10.50\n2,abc\n" * 10_000)
    checks = sw.Expect("checks", positive=price > 0, at_least=0)
    run = sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> sw.Collect("out")).start()
    preview = await run.preview(
        sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> checks, checks.valid >> sw.Collect("out")), items=2
    )
    await run.stop()
    assert (len(preview["out"].before), preview["out"].after) == (2, [{"n": "1", "price": "10.50"}])


def continental(tmp_path, before, **rules):
    (tmp_path / "in.csv").write_text("id;price\n0;3,5\n" + "".join(f"{n};1.250\n" for n in range(1, 20_000)))
    checks = sw.Expect("checks", big=price > 1000, at_least=0, **rules)
    return sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> before >> checks, checks.valid >> sw.Count("out"))


def test_rules_read_a_cell_alike_on_shards(tmp_path):
    graph = continental(tmp_path, sw.Throttle("by_id", 10, 1, key="id"))
    assert graph.run_to_end(shards=3)["out"].count == 19_999


@pytest.mark.long
@partial(virtual, run_with=asyncio.run)
async def test_rules_read_a_cell_alike_in_a_preview(tmp_path):
    run = continental(tmp_path, sw.Throttle("slow", 2000, 1)).start()
    await run.tap("checks.valid", n=1)
    preview = await run.preview(continental(tmp_path, sw.Throttle("slow", 2000, 1), small=price < 2000), items=5)
    await run.stop()
    assert preview["out"].after == preview["out"].before != []


@pytest.mark.parametrize("header", ["PRICE", "price "])
@pytest.mark.parametrize("sink", [sw.Collect, sw.Count])
def test_a_rule_finds_its_column_in_another_spelling_and_leaves_the_header(tmp_path, header, sink):
    run = gate(tmp_path, f"{header},n\n" + "1,1\n" * 300 + "-1,2\n", price > 0, sink("out"))
    assert [row[header] for row in run["bad"].items] == ["-1"]
    assert not [each for each in run.events if each.event == "data.idle_rule"]


@pytest.mark.parametrize(
    ("cells", "least", "kept"),
    [
        (["007", "-8", "9"], 7, 2),
        (["0.10", "-1", "0.09"], 0.1, 1),
        (["1.250", "2,5", "3"], 1000, 1),
        (["1", "x"], 0, 1),
    ],
)
def test_rules_read_numbers_alike_on_columns(tmp_path, cells, least, kept):
    text = "n,price\n" + "".join(f'1,"{each}"\n' for each in cells) * 1000
    assert gate(tmp_path, text, price >= least, sw.Count("out"))["out"].count == 1000 * kept


def test_the_broken_rows_of_a_gate_fit_a_table(tmp_path):
    (tmp_path / "in.csv").write_text("n,price\n1,-2.5\n2,abc\n3,4.5\n4,\n")
    checks = sw.Expect("checks", positive=price > 0, at_least=0)
    paid = checks.valid >> sw.Assign("twice", twice=price * 2) >> sw.Count("out")
    bad = checks.broken >> ParquetFile("bad", tmp_path / "bad.parquet")
    sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> checks, paid, bad).run_to_end()
    assert pq.read_table(tmp_path / "bad.parquet")["price"].to_pylist() == ["-2.5", "abc", None]


def test_a_function_that_gets_the_text_of_a_checked_number_has_a_warning_until_the_type_is_given(tmp_path, recwarn):
    (tmp_path / "in.csv").write_text("n,price\n1,10\n")
    steps = (
        sw.Expect("checks", positive=price > 0) >> sw.Map("twice", lambda row: row["price"] * 2) >> sw.Collect("out")
    )
    assert sw.Graph("shop", CSV("in", tmp_path / "in.csv", types={"price": int}) >> steps).run_to_end()[
        "out"
    ].items == [20]
    assert not recwarn
    with pytest.warns(RuntimeWarning, match="a function gets the column 'price' as text"):
        sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> steps).run_to_end()


def test_a_rule_that_is_no_condition_and_raises_only_breaks():
    checks = sw.Expect("checks", is_number=price.cast(float), at_least=0)
    rows = sw.Replay("rows", [{"price": "1"}, {"price": "abc"}])
    assert sw.Graph("shop", rows >> checks, checks.valid >> sw.Count("out")).run_to_end()["out"].count == 1


@pytest.mark.parametrize(("source", "lines"), [(CSV, ["id,x", "1,a", "1,b"]), (Logfmt, ["id=2", "id=1", "id=1"])])
@pytest.mark.parametrize("is_earlier", [False, True])
def test_a_source_that_an_earlier_release_began_goes_on_converting(tmp_path, source, lines, is_earlier):
    path = tmp_path / "in.txt"
    path.write_text(f"{lines[0]}\n{lines[1]}\n")
    graph = sw.Graph("shop", source("in", path) >> sw.Expect("checks", known=sw.col("id") > 0) >> sw.Collect("out"))
    options = {"store": tmp_path / "shop.db", "resume": True, "at_end": "suspend"}
    with patch("streamweave_lab.connectors.files.read.source_base.GivesTexts", int) if is_earlier else nullcontext():
        graph.run_to_end(**options)
    path.write_text("\n".join(lines) + "\n")
    assert graph.run_to_end(**options)["out"].items[-1]["id"] == (1 if is_earlier else "1")


def test_an_unproven_point_is_not_guessed_in_a_file_with_semicolons(tmp_path):
    assert [row["n"] for row in gate(tmp_path, "n;price\na;1.250\nb;7\n", price > 1)["bad"].items] == ["a"]


def test_a_rule_on_text_gets_text_although_a_select_has_the_column_converted(tmp_path):
    select = sw.Select("few", "zip")
    (tmp_path / "in.csv").write_text("zip,n\n80331,a\n999,b\n")
    checks = sw.Expect("checks", five=code.str.len_chars() == 5, at_least=0)
    graph = sw.Graph("shop", CSV("in", tmp_path / "in.csv") >> checks, checks.valid >> select >> sw.Collect("out"))
    assert graph.run_to_end()["out"].items == [{"zip": 80331}]


@pytest.mark.parametrize("options", [{}, {"types": "guess"}, {"time": "n"}])
@pytest.mark.parametrize("place", [2, 2900])
def test_a_gate_keeps_an_unreadable_cell_from_the_nodes_that_calculate(tmp_path, options, place):
    path = tmp_path / "in.csv"
    path.write_text("n,price\n" + "".join(f"{n},{'abc' if n == place else 2}\n" for n in range(3000)))
    checks = sw.Expect("checks", positive=price > 0, at_least=0.9)
    total = checks.valid >> sw.Filter("small", price < 9) >> sw.Count("out")
    run = sw.Graph("shop", CSV("in", path, **options) >> checks, total, checks.broken >> sw.Collect("bad")).run_to_end()
    assert (run["out"].count, [row["price"] for row in run["bad"].items]) == (2999, ["abc"])


def test_the_source_still_refuses_a_cell_that_a_node_beside_the_gate_calculates_with(tmp_path):
    (tmp_path / "in.csv").write_text("n,price\n1,2\n2,abc\n3,4\n")
    rows, checks = CSV("in", tmp_path / "in.csv"), sw.Expect("checks", positive=price > 0)
    beside = rows >> checks >> sw.Filter("small", price < 9) >> sw.Count("all")
    graph = sw.Graph("shop", beside, checks.valid >> sw.Count("out"), rows.error >> sw.Count("refused"))
    assert graph.run_to_end()["refused"].count == 1


def test_only_strict_fails_at_an_unreadable_cell(tmp_path):
    (tmp_path / "in.csv").write_text("n,price\n1,2\n2,abc\n")
    graph = sw.Graph(
        "shop", CSV("in", tmp_path / "in.csv") >> sw.Expect("c", p=price > 0, strict=True) >> sw.Count("n")
    )
    with pytest.raises(RunFailedError, match=r"'abc'.*the rule 'p'"):
        graph.run_to_end()


@pytest.mark.parametrize("form", [list, pa.Table.from_pylist], ids=["rows", "columns"])
def test_valid_has_the_items_that_keep_every_rule_with_their_times(form):
    rows = [{"n": n, "price": [1, -1, None, 4, 5][n % 5]} for n in range(600)]
    checks = sw.Expect("checks", valid=price > 0, even=sw.col("n") % 2 == 0, at_least=0)
    sums = checks.valid >> sw.Window("sums", {"n": sw.sum("n")}, sw.Tumbling(seconds=100)) >> sw.Collect("out")
    run = sw.Graph("shop", sw.Replay("rows", form(rows), time="n") >> checks, sums).run_to_end()
    kept = [row["n"] for row in rows if (row["price"] or 0) > 0 and row["n"] % 2 == 0]
    assert [row["n"] for row in run["out"].items] == [sum(n for n in kept if n // 100 == w) for w in range(6)]
    assert run.status().node("checks").items_out == {"out": 0, "broken": 0, "valid": len(kept)}
    assert form is list or run.status().node("sums").columns_note == "It works on columns."


def test_out_needs_an_edge_unless_valid_has_one():
    checks = sw.Expect("checks", some=bool)
    with pytest.raises(GraphError, match=r"checks\.out leads nowhere"):
        sw.Graph("shop", sw.Replay("rows", [1]) >> checks, checks.broken >> sw.Count("bad"))


def test_a_gate_takes_no_name_from_the_other_ports_of_a_part():
    checks, route = sw.Expect("checks", some=bool, at_least=0), sw.Route("route", valid=bool)
    assert sw.Part("old", checks >> route).valid.ends == (route["valid"],)
    assert sw.Part("alone", checks).valid.ends == (checks.valid,)
    inner = sw.Part("inner", checks.valid >> sw.Map("text", str))
    for part in inner, inner.copy("copy"), sw.Part("outer", inner):
        assert sw.Graph("shop", sw.Replay("rows", [0, 1]) >> part >> sw.Collect("out")).run_to_end()["out"].items == [
            "1"
        ]


def test_a_trace_and_mermaid_know_the_gate():
    checks = sw.Expect("checks", some=bool, at_least=0)
    graph = sw.Graph("shop", sw.Replay("rows", [0, 1]) >> checks, checks.valid >> sw.Collect("out"))
    trace = graph.trace()
    assert trace.why(trace.results["out"][0]).items == [1]
    assert "valid" in graph.svg()
    assert repr(sw.Graph.from_mermaid(graph.mermaid(), graph.nodes).edges) == repr(graph.edges)
