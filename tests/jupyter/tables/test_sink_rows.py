"""The rows and columns that a table makes of what a node holds."""

import pickle
from dataclasses import dataclass, field
from decimal import Decimal
from math import nan
from typing import Any, NamedTuple

import pytest
from pydantic import BaseModel, Field, SecretStr

import streamweave_lab as sw
from streamweave_lab.errors import NotRunningError
from streamweave_lab.tables_and_charts.rows import Page, Query, read_page


class Named(NamedTuple):
    name: str
    n: int


@dataclass
class Data:
    name: str
    n: int
    password: str = field(default="hidden", repr=False)


class Model(BaseModel):
    name: str
    n: int
    password: str = Field(default="hidden", repr=False)


@dataclass
class Discreet:
    password: str = "hidden"

    def __repr__(self) -> str:
        return "Discreet()"


def holding(items: Any, sink: Any = None, config: Any = None, **options: Any) -> Any:
    return sw.Graph("g", sw.Replay("in", items) >> (sink or sw.Collect("t")), **options).run_to_end(config)["t"]


def page(node: Any, **query: Any) -> Page:
    return read_page(node, node._table_origin, Query(**query))


def lines(node: Any, **query: Any) -> list[str]:
    shown = page(node, **query)
    return ["|".join(column["name"] for column in shown["columns"]), *("|".join(row["cells"]) for row in shown["rows"])]


@pytest.mark.parametrize("kind", [dict, Named, Data, Model])
def test_the_fields_that_repr_shows_are_the_columns(kind: Any) -> None:
    assert lines(holding([kind(name="a", n=2013), kind(name="b", n=7)]), sort="n") == ["name|n", "b|7", "a|2013"]


@pytest.mark.parametrize(
    ("items", "shown"),
    [
        ([1 / 3, 12_345.0, 1e-9, nan], ["value", "0.33", "12,345.00", "1e-09", "nan"]),
        ([("a", True)], ["0|1", "a|True"]),
        ([{"a": 1}, {2: "x\ny"}], ["a|2", "1|", "|x y"]),
        ([Discreet()], ["value", "Discreet()"]),
        (["x" * 10**6], ["value", "x" * 199 + "…"]),
        ([sw.Pane("k", 0, 10, [7, 8])], ["key|start|end|count|items", "k|0 s|10 s|2|[7, 8]"]),
        ([sw.Failure("p", 0, ValueError("no"))], ["node|error_type|error|item", "p|ValueError|ValueError('no')|0"]),
    ],
)
def test_other_items_have_columns_too(items: list[Any], shown: list[str]) -> None:
    assert lines(holding(items)) == shown


def test_a_table_says_that_it_leaves_columns_out() -> None:
    shown = page(holding([tuple(range(1000))]))
    assert len(shown["columns"]) == 40
    assert "40" in shown["note"]


def test_latest_shows_its_key_unless_a_column_has_it() -> None:
    assert lines(holding(range(4), sw.Latest("t", key=lambda n: n % 2))) == ["key|value", "0|2", "1|3"]
    assert lines(holding([Named("a", 1)], sw.Latest("t", key=lambda row: row.name))) == ["name|n", "a|1"]


def test_count_is_one_row() -> None:
    assert lines(holding(range(7), sw.Count("t"))) == ["count", "7"]


def test_top_k_shows_the_rankings_of_all_shards() -> None:
    best: Any = sw.TopK("t", 2, lambda n: n, key=lambda n: n % 2)
    graphs = [sw.Graph("g", sw.Replay("in", range(first, 8, 2)) >> best >> sw.Count("end")) for first in (0, 1)]
    parts = [graph.run_to_end()["t"] for graph in graphs]
    assert lines(parts[0].gathered(parts)) == ["key|rank|value", "0|1|6", "0|2|4", "1|1|7", "1|2|5"]


def test_any_values_can_be_sorted_and_missing_ones_come_last() -> None:
    node = holding([None, "B", 10, nan, Decimal("2.5"), "a"])
    assert lines(node, sort="value")[1:] == ["2.50", "10", "a", "B", "", "nan"]
    assert lines(node, sort="value", descending=True)[1:] == ["B", "a", "10", "2.50", "", "nan"]
    assert lines(node, sort="value", start=2, rows=2)[1:] == ["a", "B"]


def test_bars_begin_at_zero() -> None:
    rows = page(holding([3, -1, nan, 10**400]), bars="value")["rows"]
    assert [row["bar"] for row in rows] == [(25, 75), (0, 25), None, None]


def test_of_a_million_unsorted_items_only_those_shown_are_read() -> None:
    read: list[int] = []
    shown = page(holding(range(10**6), redact=lambda _, n: read.append(n)), descending=True, rows=2)
    assert (read, shown["total"], shown["rows"][0]["place"]) == ([999_999, 999_998], 10**6, 10**6)


def test_what_the_graph_redacts_is_in_no_cell_no_key_and_no_order() -> None:
    cards = [{"card": "card-9", "n": 1}, {"card": "card-1", "n": 2}]
    node = holding(cards, sw.Latest("t", key=lambda row: row["card"]), redact=lambda port, row: row | {"card": port})
    assert lines(node, sort="card") == ["card|n", "t.in|1", "t.in|2"]
    assert "card-" not in str(page(node)) + str(page(holding(cards, redact=lambda _, row: row[row["card"]])))


def test_secrets_of_the_configuration_are_masked() -> None:
    class Settings(sw.Config):
        pin: SecretStr = SecretStr("987654")

    shown = lines(holding([{"987654": 987654, "cut": "x" * 195 + "987654"}], config=Settings()))
    assert "987" not in str(shown)


def test_an_ended_run_gives_the_same_html_every_time_with_text_as_text() -> None:
    first, second = (holding([{"<i>": "<b>", "n": 1}]).table(bars="n")._repr_mimebundle_()[0] for _ in range(2))
    assert first == second
    assert all(part in first["text/html"] for part in ("&lt;i&gt;", "&lt;b&gt;", "width:200px"))


@pytest.mark.parametrize("wrong", [{"sort": "m"}, {"sort": len}, {"bars": "name"}, {"rows": 0}, {"rows": "all"}])
def test_a_wrong_argument_is_named_with_its_node(wrong: dict[str, Any]) -> None:
    with pytest.raises(ValueError, match=rf"Collect\('t'\): {next(iter(wrong))}"):
        holding([Named("a", 1)]).table(**wrong)


def test_a_drawing_has_no_table() -> None:
    assert sw.Count("t")._repr_mimebundle_() == {"text/plain": repr(sw.Count("t"))}
    with pytest.raises(NotRunningError):
        sw.Count("t").table()


def test_the_node_keeps_its_text_and_can_be_pickled() -> None:
    node = holding([1])
    assert node._repr_mimebundle_()[0]["text/plain"] == "Collect('t')"
    assert pickle.loads(pickle.dumps(node)).items == [1]
