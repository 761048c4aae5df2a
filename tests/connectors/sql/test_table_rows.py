"""How both tables turn items into rows, and which rows of a checkpoint they accept."""

from datetime import date
from decimal import Decimal
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from streamweave_lab.connector_base.destination import Pending
from streamweave_lab.connectors import Message, SQLiteTable
from streamweave_lab.errors import StateError
from streamweave_lab.graph.values.node_warnings import CURRENT_RUN
from tests.messages import wording

AB = ["a", "b"]
DAY = date(2024, 1, 2)
BY_TIME = {"key": "b", "newest": "event_time"}
DELETING = {"key": "b", "delete": lambda item: "a" not in item}


class OnlyA(NamedTuple):
    a: int


def destination(columns=AB, **options):
    """No test here opens the file."""
    return SQLiteTable("sink", "unused.db", "t", columns, **options).destination()


class Run:
    """Stands for the run, which hears of absent fields and decides whether they are optional."""

    def __init__(self):
        self.allows, self.was_found, self.events = True, {}, []

    def excuses(self, name, row, was_found, *, is_nested):
        assert not is_nested
        self.was_found[name] = was_found
        return self.allows

    def warn(self, event, sentence):
        self.events.append(event)


@pytest.fixture
def run(monkeypatch):
    run = Run()
    monkeypatch.setattr(CURRENT_RUN, "run", SimpleNamespace(_current_node_warnings=lambda: run))
    return run


@pytest.mark.parametrize(
    ("columns", "options", "items", "rows"),
    [
        (["a"], {}, [{"a": 1}, {"a": "xy", "more": 0}], [(1,), ("xy",)]),
        (AB, {"key": "a"}, [{"b": None, "a": 1}, {"a": 2}], [(1, None), (2, None)]),
        (None, {}, [{"b": 2, "a": 1}, {"b": 3}], [(1, 2), (None, 3)]),
        (AB, {}, [{"a": DAY, "b": b"\xff"}, {"a": 1, "b": Decimal("1.10")}], [("2024-01-02", b"\xff"), (1, "1.10")]),
        (AB, BY_TIME, [{"a": 1, "b": DAY}], [[["2024-01-02"], None, (1, "2024-01-02")]]),
    ],
)
def test_a_batch_of_simple_dicts_gives_the_same_rows_as_its_items(columns, options, items, rows):
    table = destination(columns, **options)
    table.row({"a": 0, "b": 0})
    assert table.rows(items) == [*map(table.row, items)] == rows


@pytest.mark.parametrize(
    ("columns", "options", "item", "message"),
    [
        (None, {}, {"a": 1, "b": 2, "c": 3}, "'c' has no column"),
        (None, {}, {"a": 1, "c": 3, "d": 4}, "'c' has no column"),
        (AB, {}, {"c": 3}, "no field 'a'"),
        (AB, {}, OnlyA(1), "no field 'b'"),
        (AB, {"key": "b"}, {"a": 1}, "no field 'b'"),
        (AB, {"key": AB}, {"a": 1, "b": None}, "no key column may be None"),
        (AB, BY_TIME, {"a": 1, "b": None}, "no key column may be None"),
        (AB, DELETING, {"b": None}, "no key column may be None"),
    ],
)
def test_an_item_that_cannot_be_a_row_is_not_hidden_in_a_batch(columns, options, item, message):
    table, good = destination(columns, **options), {"a": 1, "b": 2}
    table.row(good)
    assert table.rows([good, item]) is None
    with pytest.raises(ValueError, match=message):
        table.row(item)


def test_an_iterator_in_a_batch_is_read_only_once():
    table, item = destination(), {"a": iter([1, 2]), "b": {"ü": 1}}
    assert table.rows([item]) is None
    assert table.row(item) == ("[1, 2]", '{"ü": 1}')


def test_the_first_item_that_becomes_a_row_gives_the_columns():
    table = destination(None)
    assert table.rows([{"a": 1}]) is None
    for item, message in [({}, "no fields"), ({"c": object()}, "object")]:
        with pytest.raises(ValueError, match=message):
            table.row(item)
    assert table.item(table.row({"a": 1, "b": 2})) == {"a": 1, "b": 2}


def test_a_deletion_needs_only_its_key():
    table = destination(None, **DELETING)
    deletion, change = table.row({"b": DAY, "more": 0}), table.row({"a": 1, "b": 2})
    assert (deletion, change) == ([["2024-01-02"], None, None], [[2], None, (1, 2)])
    assert (table.item(deletion), table.item(change)) == ({"b": "2024-01-02"}, {"a": 1, "b": 2})
    assert table.rows([{"b": DAY, "more": 0}, {"a": 1, "b": 2}]) == [deletion, change]


@pytest.mark.parametrize("in_a_batch", [False, True])
def test_the_run_hears_of_an_absent_field_until_an_item_has_had_it(run, in_a_batch):
    table = destination()
    assert table.rows([{"a": 1}]) is None
    assert table.row({"a": 1}) == (1, None)
    was_found = run.was_found.pop("b")
    assert not was_found()
    table.rows([{"a": 1, "b": 2}]) if in_a_batch else table.row({"b": 2})
    assert was_found()
    assert (table.row({"a": 1}), run.was_found) == ((1, None), {})


def test_an_absent_field_is_an_error_if_the_run_knows_that_no_item_has_it(run):
    run.allows = False
    with pytest.raises(ValueError, match="no field 'b'"):
        destination().row({"a": 1})


@pytest.mark.parametrize(("columns", "events"), [(["key"], ["data.hidden_field"]), (["topic"], []), (None, [])])
def test_a_named_column_of_an_envelope_that_hides_a_field_of_its_value_is_reported(run, columns, events):
    destination(columns).row(Message(**dict.fromkeys(Message._fields) | {"key": "outer", "value": {"key": "inner"}}))
    assert run.events == events


def saved(*rows, layout=None):
    return Pending("w", True, 0, [*rows], layout)


@pytest.mark.parametrize("rule", range(3))
@pytest.mark.parametrize("made_by", range(3))
def test_rows_of_a_checkpoint_need_the_rule_that_made_them(rule, made_by):
    table = destination(**[{"key": "b"}, DELETING, BY_TIME][rule])
    checkpoint = saved(None, [(1, 2), [[2], None, (1, 2)], [[2], 5.0, (1, 2)]][made_by])
    if rule == made_by:
        table.restore(checkpoint)
    else:
        with pytest.raises(StateError, match=wording("rows of another newest= or delete=")):
            table.restore(checkpoint)


@pytest.mark.parametrize(
    ("columns", "layout", "used"),
    [
        (None, {"b": "TEXT"}, {"b": "TEXT"}),
        (["b"], {"b": "TEXT"}, {"b": "TEXT"}),
        (["a"], {"b": "TEXT"}, {"a": ""}),
        (["a"], None, {"a": ""}),
    ],
)
def test_a_checkpoint_without_rows_gives_its_columns_unless_the_sink_names_others(columns, layout, used):
    table = destination(columns)
    table.restore(saved(layout=layout))
    assert table.layout(saved()) == used


def test_rows_of_a_checkpoint_are_not_written_to_columns_in_another_order():
    with pytest.raises(StateError, match="the columns b, a"):
        destination().restore(saved((1, 2), layout={"b": "", "a": ""}))
