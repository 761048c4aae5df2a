"""What MapBatches remembers from one call to the next, and where it stops a run."""

import pyarrow as pa
import pytest

import streamweave_lab as sw
from streamweave_lab.columns.batch import Block, Columns
from streamweave_lab.columns.copied import ArrowBlock
from streamweave_lab.graph.items.stopping import Stopper
from streamweave_lab.operators.map_batches import calls
from streamweave_lab.testing import Drive


def refusing_ones(types):
    def f(table):
        types.update(zip(table.schema.names, table.schema.types, strict=True))
        if any(1 in column.to_pylist() for column in table.columns):
            raise ValueError("a one")
        return table

    return sw.MapBatches("it", f, format="arrow")


def test_refused_rows_give_their_types_to_later_empty_columns_but_only_for_so_many_fields(monkeypatch):
    monkeypatch.setattr(calls, "_MOST_FIELDS", 2)
    drive = Drive(refusing_ones(types := {}))
    for row in ({"a": 1}, {"b": 1}, {"c": 1}, {"b": None, "c": None}):
        drive.batch([row])
    assert (types["b"], types["c"]) == (pa.int64(), pa.null())


def test_columns_stay_columns_unless_the_function_gets_a_field_of_earlier_batches():
    table_calls = calls.TableCalls(sw.MapBatches("it", len, format="arrow"))

    def through(block):
        return table_calls.outcome(lambda table: table, [Columns(block)], ends_at_error=True)

    out, _ = through(ArrowBlock(1, {"a": pa.array([1])}, {}))
    assert (type(out), list(out)) == (Columns, [{"a": 1}])
    only_in_python = Block(1, lambda _: None, names=("b",), cells=lambda *_: {"b": [2]})
    assert through(only_in_python) == ([{"b": 2}], [])


@pytest.mark.parametrize("times", [None, [10.0, 11.0, 12.0]])
def test_the_node_stops_before_the_bad_row_and_gives_it_back_with_the_rest(times):
    drive, stops = Drive(refusing_ones({})), []
    drive.stopper = Stopper(lambda item, _, time: stops.append((item, time)))
    drive.fails_at_errors = drive.stopper.stops_at_errors = True
    drive.batch([{"n": 0}, {"n": 1}, {"n": 2}], times)
    assert (drive.out["out"], stops) == ([{"n": 0}], [({"n": 1}, times and 11.0)])
    assert ([rest.items for rest in drive.stopper.given_back], drive.stopper.is_inside) == (
        [[{"n": 1}, {"n": 2}]],
        False,
    )
