"""`redact` reaches every row in an item, and changes none."""

from collections import OrderedDict, deque
from copy import deepcopy
from dataclasses import dataclass
from datetime import date
from threading import Lock
from types import MappingProxyType, SimpleNamespace
from typing import Any, NamedTuple

import msgspec
import pydantic
import pytest

import streamweave_lab as sw
from streamweave_lab.graph.batch import details_of
from streamweave_lab.graph.items.redaction import redact_item
from streamweave_lab.operators.keyed.standings import Ranking
from tests.helpers.masking.planted import hide_email, hide_in_place

ROW, SHOWN = {"city": "Leeds", "email": "ann@"}, {"city": "Leeds", "email": "…"}


class Pair(NamedTuple):
    key: Any
    inner: Any


@dataclass(frozen=True, slots=True)
class Frozen:
    inner: Any


class Model(pydantic.BaseModel, frozen=True):
    inner: Any


class Struct(msgspec.Struct, frozen=True):
    inner: Any


def shown(item, redact=hide_email):
    return redact_item(redact, "node.out", item)


COLLECTIONS = [lambda row: [row, row], lambda row: (row, None), lambda row: deque([[row]])]
RECORDS = [lambda row: Pair("k", row), Frozen, lambda row: Model(inner=[row]), Struct]


@pytest.mark.parametrize(
    ("around", "redact"),
    [*((each, hide_email) for each in COLLECTIONS + RECORDS), *((each, hide_in_place) for each in COLLECTIONS)],
)
def test_a_row_is_redacted_in_whatever_holds_it_and_the_item_stays_whole(around, redact):
    item = around(dict(ROW))
    assert shown(item, redact) == around(SHOWN)
    assert item == around(ROW)


@pytest.mark.parametrize("redact", [hide_email, hide_in_place])
def test_records_in_fields_are_redacted_but_gain_no_field(redact):
    item = {"left": ROW, "all": [OrderedDict(ROW)], "place": {"x": 1}, "tags": ["a"]}
    before = deepcopy(item)
    assert shown(item, redact) == {"left": SHOWN, "all": [SHOWN], "place": {"x": 1}, "tags": ["a"], "email": "…"}
    assert item == before


def test_a_record_in_a_field_stays_if_redact_cannot_read_it():
    assert shown({"n": 1, "place": {"x": 1}}, lambda _, row: row | {"n": -row["n"]}) == {"n": -1, "place": {"x": 1}}


def test_what_redact_has_made_is_not_redacted_again():
    assert shown([{"n": 1}], lambda _, rows: [{"n": row["n"] + 1} for row in rows]) == [{"n": 2}]
    assert shown([{"n": 1}], lambda _, rows: [{"n": 2}] if type(rows) is list else "again") == [{"n": 2}]
    assert shown(ROW, lambda port, item: {port: item}) == {"node.out": ROW}


@pytest.mark.parametrize(
    "item",
    [
        sw.Pane("ann@", 0, 5, [ROW]),
        sw.WindowResult("ann@", 0, 5, [ROW]),
        Ranking("ann@", (ROW,)),
        sw.Failure("node", sw.Pane("ann@", 0, 5, [ROW]), KeyError("ann@")),
        {"result": sw.WindowResult("ann@", 0, 5, ROW), "error": OSError("ann@", "ann@")},
    ],
)
@pytest.mark.parametrize("redact", [hide_email, hide_in_place])
def test_the_keys_of_results_and_the_texts_of_errors_are_hidden(item, redact):
    assert [part in repr(shown(item, redact)) for part in ("ann@", "Leeds")] == [False, True]


def test_a_key_of_a_result_is_revealed_like_one_of_state():
    def redact(port, item):
        return item.reveal() if port == "node.key" else item

    assert shown(sw.WindowResult("hall", 0, 5, 3), redact) == ("hall", 0, 5, 3)
    assert shown(sw.WindowResult(None, 0, 5, 3)) == (None, 0, 5, 3)


def test_a_failure_keeps_the_class_of_its_error_and_its_time_unless_redact_raises():
    failure = sw.Failure("node", ROW, ValueError("ann@"), 7)
    assert (shown(failure).time, shown(failure, hide_in_place).time) == (7, None)
    assert details_of(shown(failure), {}) == {"error_type": "ValueError"}


@pytest.mark.parametrize("item", [("Ann", "ann@"), "ann@", Pair("Ann", "ann@"), ROW])
def test_nothing_is_shown_of_a_row_at_which_redact_raises(item):
    text = repr(shown(item, lambda _, row: row if type(row) is str and "@" not in row else row[9]))
    assert [part in text for part in ("Ann", "ann@", "redact raised")] == [False, False, True]


def test_each_text_of_a_batch_is_an_item():
    assert shown(["ann@", "bob@"], lambda _, item: item[0] if type(item) is str else item) == ["a", "b"]


def test_an_object_of_any_class_is_copied_for_redact_if_it_can_be():
    item = SimpleNamespace(email="ann@")
    assert shown(item, lambda _, each: setattr(each, "email", "…") or each).email == "…"
    assert item.email == "ann@"
    assert type(shown(sw.Count("ours"))) is sw.Count
    uncopied = {"lock": Lock(), "view": MappingProxyType({"x": 1})}
    assert shown(uncopied, lambda _, each: each) == uncopied


def test_endless_deep_and_long_items_show_less_and_never_more():
    endless, deep = [ROW], ROW
    endless.append(endless)
    for _ in range(5000):
        deep = [deep]
    assert shown(endless) == [SHOWN, "<not shown>"]
    assert shown(deep) == "<not shown: reading the item raised RecursionError>"
    assert shown([ROW] * 2001) == [SHOWN] * 1999 + ["<not shown>"] * 2
    long = shown({"rows": [[ROW]] * 2001, "day": date.min})
    assert (long["rows"][-1], long["day"]) == ("<not shown>", date.min)
