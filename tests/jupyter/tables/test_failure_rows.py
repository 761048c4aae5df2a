"""A table of failures has the error with its type, and the columns of each refused item."""

from contextlib import ExitStack
from datetime import UTC, datetime, timedelta, timezone
from typing import Any

import polars
import pyarrow as pa
import pytest

import streamweave_lab as sw
from tests.http.test_tables import Served
from tests.jupyter.tables.test_sink_rows import Data, Discreet, Model, Named, lines

EARLIER = ["node", "item", "error", "time"]


def refuse(_item: Any) -> None:
    raise KeyError("price")


def refusing(items: list[Any], time: Any = None, **options: Any) -> Any:
    parse = sw.Map("parse", refuse)
    path = sw.Replay("in", items, time=time) >> parse >> sw.Count("n")
    return sw.Graph("g", path, parse.error >> sw.Collect("bad"), **options).run_to_end()


def attached(run: Any) -> tuple[list[str], Any]:
    with ExitStack() as stack:
        node = Served(stack, run).run["bad"]
        return lines(node), node.to_pandas()


@pytest.mark.parametrize("kind", [dict, Named, Data, Model])
def test_the_fields_of_items_are_columns_in_every_view(kind: Any) -> None:
    items = [kind(name="a", n=9), kind(name="b", n=7)]
    run = refusing(items)
    head, first, _ = lines(run["bad"], sort="n")
    assert head == "node|error_type|error|name|n|item"
    assert first.startswith("parse|KeyError|KeyError('price')|b|7|")
    assert "error_type" in run["bad"]._repr_mimebundle_()[0]["text/html"]
    frame, (far_lines, far_frame) = run["bad"].to_pandas(), attached(run)
    assert list(frame["item"]) == items
    assert list(frame["error"]) == [each.error for each in run["bad"].items]
    assert far_lines == lines(run["bad"])
    assert list(far_frame) == [*EARLIER, "error_type", "name", "n"]
    assert "hidden" not in f"{far_lines}{far_frame.to_dict()}"
    for table in (frame, far_frame, pa.table(run["bad"]).to_pydict(), polars.DataFrame(run["bad"])):
        assert [list(table[name]) for name in ("error_type", "name", "n")] == [["KeyError"] * 2, ["a", "b"], [9, 7]]


def test_an_items_column_never_replaces_that_of_the_failure() -> None:
    own = {"error": 1, "node": 2, "time": 3, "item": 4, "error_type": 5, "error_": 6}
    bad = refusing([own, {"error_": 7, "time": 8}], time="time")["bad"]
    renamed = [f"{name}_" for name in own]
    frame = bad.to_pandas()
    assert list(frame) == [*EARLIER, "error_type", *renamed]
    assert list(frame.loc[0, renamed]) == list(own.values())
    assert (frame["node"][0], frame["time"][0].timestamp(), frame["error__"][1]) == ("parse", 3, 7)
    assert lines(bad)[0].split("|") == ["node", "time", "error_type", "error", *renamed, "item"]


def test_mixed_items_have_the_columns_that_they_can() -> None:
    run = refusing(["text", None, {}, {"value": 1}, (2, 3), Discreet()])
    assert [line.split("|", 3)[3] for line in lines(run["bad"])] == [
        "item|value|0|1", "text|||", "|||", "{}|||", "{'value': 1}|1||", "(2, 3)||2|3", "Discreet()|||",
    ]  # fmt: skip
    assert list(attached(run)[1]) == [*EARLIER, "error_type", "value", "0", "1"]


def test_items_that_fit_no_column_are_still_exported() -> None:
    broken = Data("a", 1)
    del broken.n
    too_early = datetime.min.replace(tzinfo=timezone(timedelta(hours=1)))
    items = [{"a": "\udcff", "at": too_early}, {"\udcff": 1, 1: 2, "1": 3, "at": datetime(2024, 1, 1, tzinfo=UTC)}]
    bad = refusing(items)["bad"]
    assert list(bad.to_pandas()["item"]) == items
    assert len(polars.DataFrame(bad)) == 2
    assert len(refusing([broken])["bad"].to_pandas()) == 1


def masked(row: Any) -> Any:
    return {**row, "card": "…"}


REDACTS = {
    "for rows only": lambda _port, row: masked(row),
    "passes others on": lambda _port, row: masked(row) if isinstance(row, dict) else row,
    "knows failures": lambda _port, each: sw.Failure(each.node, masked(each.item), each.error),
}


@pytest.mark.parametrize("redact", REDACTS)
def test_the_columns_are_those_that_redact_allows(redact: str) -> None:
    run = refusing([{"id": 7, "card": "4111"}], redact=REDACTS[redact])
    far_lines, far_frame = attached(run)
    assert far_lines == lines(run["bad"])
    assert far_frame[["error_type", "id", "card"]].to_numpy().tolist() == [["KeyError", 7, "…"]]
    shown = f"{far_lines}{far_frame.to_dict()}{run['bad']._repr_mimebundle_()[0]['text/html']}"
    assert "4111" not in f"{far_lines}{far_frame.to_dict()}"
    assert "price" not in shown


def test_a_redact_that_always_raises_shows_nothing_of_the_item() -> None:
    run = refusing([{"card": 4111}], time="card", redact=lambda _port, row: row.missing)
    far_lines, far_frame = attached(run)
    assert far_lines[0] == "node|error_type|error|item"
    assert far_frame["time"].isna().all()
    assert "4111" not in f"{far_lines}{far_frame.to_dict()}"
