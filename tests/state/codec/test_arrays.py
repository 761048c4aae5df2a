"""Values of NumPy and pandas, and msgspec Structs, in the state of nodes."""

import datetime as dt
import subprocess
import sys
from pathlib import Path

import msgspec
import numpy as np
import pandas as pd
import pytest
from hypothesis import given, settings
from hypothesis.extra import numpy as arrays
from pydantic import TypeAdapter

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.state.codec.arrays import build_numpy
from streamweave_lab.state.codec.codec import decode, encode


def again(value):
    return decode(encode(value))


@settings(deadline=None)
@given(arrays.arrays(arrays.nested_dtypes(max_leaves=3), arrays.array_shapes(min_dims=0, min_side=0, max_side=3)))
def test_any_array_comes_back_bit_for_bit_and_can_be_changed(array):
    back = again(array)
    assert (back.dtype, back.shape, back.tobytes()) == (array.dtype, array.shape, array.tobytes())
    assert back.flags.writeable


@pytest.mark.parametrize(
    "value",
    [
        *(np.float64(1.5), np.int8(-3), np.True_, np.str_(""), np.datetime64("2024-03-01"), {np.int64(1): 2}),
        *(
            np.arange(6).reshape(2, 3).T,
            np.array([[1], None], object),
            np.array(["é"], "T" if hasattr(np.dtypes, "StringDType") else "U"),
        ),
        np.ma.masked_equal([1, 2], 2),
        *(pd.NA, pd.NaT, pd.Timedelta(5, "ns"), pd.Period("2024Q1"), pd.Period("2024-03"), pd.Interval(1, 2)),
        pd.Timestamp("2024-01-01 00:00:00.000000001"),
        pd.Timestamp("2024-10-27 01:30Z").tz_convert("Europe/Berlin"),
        pd.Series([1.5], ["a"], name=("x", 1)),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_value_keeps_its_type(value):
    assert (type(again(value)), repr(again(value))) == (type(value), repr(value))


TABLE = pd.DataFrame(
    {
        "n": [1, 2],
        "maybe": pd.array([2**60 + 1, None]),
        "text": ["a", None],
        "objects": pd.Series(["a", "b"], dtype=object),
        "kind": pd.cut([1, 9], [0, 5, 10]),
        "when": pd.to_datetime(["2024-01-01", None]).tz_localize("Asia/Kolkata"),
        "month": pd.period_range("2024-01", periods=2, freq="M"),
    }
)


@pytest.mark.parametrize(
    "frame",
    [
        *(TABLE, TABLE[:0], TABLE[[]], TABLE[["n", "n"]].set_axis([7, 7]), TABLE.set_index(["kind", "when"])),
        TABLE.set_axis(pd.date_range("2024-01-01", periods=2, freq="h", tz="UTC", name="hour")),
        TABLE.convert_dtypes(),
        TABLE[["n", "text"]].convert_dtypes(dtype_backend="pyarrow"),
    ],
)
def test_a_data_frame_keeps_its_labels_and_the_types_of_its_columns(frame):
    pd.testing.assert_frame_equal(again(frame), frame, check_exact=True, check_index_type=True)


@pytest.mark.parametrize("value", [np.random.default_rng(), TABLE.groupby("n"), np.zeros(1, [("a", object)])])
def test_other_objects_of_these_libraries_are_refused_with_their_place(value):
    with pytest.raises(StateError, match=r"state\['kept'\]: .* cannot be stored"):
        encode({"kept": value})


def test_a_table_that_commit_14ba2a9_has_stored_still_opens():
    pd.testing.assert_frame_equal(decode(Path(__file__).with_name("format_2.bin").read_bytes()), TABLE)


def test_damaged_state_cannot_turn_bytes_into_addresses():
    with pytest.raises(ValueError, match="OBJECT"):
        build_numpy(["array", "|O", (1,), bytes(8)])


def test_a_process_that_has_not_imported_numpy_reads_an_array():
    program = f"from streamweave_lab.state.codec.codec import decode; print(decode({encode(np.arange(3))!r}))"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "[0 1 2]\n"


def test_a_missing_library_is_not_taken_for_damage(monkeypatch):
    data = encode(pd.NA)
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(StateError, match=r" install .*pandas"):
        decode(data)


def test_only_state_with_such_values_has_the_second_format():
    assert [msgspec.msgpack.decode(encode(value))[0] for value in ((1,), np.int8(1))] == [1, 2]


class Order(msgspec.Struct, frozen=True, kw_only=True):
    number: int
    at: dt.datetime


def test_a_struct_and_a_time_that_pydantic_has_parsed_are_stored():
    order = Order(number=1, at=TypeAdapter(dt.datetime).validate_python("2024-01-01T10:00+02:00"))
    assert again(order) == order


def test_a_struct_that_has_lost_a_field_is_refused(monkeypatch):
    data = encode(Order(number=1, at=None))
    monkeypatch.setitem(globals(), "Order", msgspec.defstruct("Order", ["number"]))
    with pytest.raises(StateError, match="'at'"):
        decode(data)


def add_in_place(total, n):
    total += n
    return total


class Totals(sw.KeyedStep):
    total = sw.PerKey(np.zeros(2))

    def on_item(self, n):
        self.total += n
        self.emit(self.out, self.total)


@pytest.mark.parametrize("how", [{}, {"shards": 3}])
@pytest.mark.parametrize(
    "node",
    [
        sw.Reduce("totals", add_in_place, initial=np.zeros(2), key=lambda n: n % 2),
        sw.Reduce("totals", add_in_place, initial=pd.Series([0, 0]), key=lambda n: n % 2),
        Totals("totals", key=lambda n: n % 2),
    ],
)
def test_an_array_that_is_changed_in_place_is_sent_and_saved_as_it_was(node, how, tmp_path):
    graph = sw.Graph("sums", sw.Replay("numbers", list(np.arange(1, 6))) >> node >> sw.Collect("all"))
    run = graph.run_to_end(**how or {"store": sw.SqliteStore(tmp_path / "state.db")})
    assert sorted(total[0] for total in run["all"].items) == [1, 2, 4, 6, 9]


def test_the_checks_for_nodes_compare_arrays():
    sw.testing.check_logic(Totals("totals", key=lambda n: n % 2), range(6))
