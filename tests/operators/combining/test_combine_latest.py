"""CombineLatest sends the latest item of each input."""

import pytest

from streamweave_lab.errors import GraphError, HoldFullError
from streamweave_lab.operators import CombineLatest
from streamweave_lab.testing import Drive, check_logic


def test_a_key_is_sent_once_every_input_has_had_it():
    drive = Drive(CombineLatest("n", "a", "b", key={"a": len, "b": int}, hold=2))
    drive.batch(["x", "y", "zz", "full", None], port="a").batch([1], port="b").batch(["w"], port="a")
    assert drive.out["out"] == [("y", 1), ("w", 1)]
    assert [type(failure.error) for failure in drive.failures] == [HoldFullError, TypeError]


def test_in_order_goes_by_event_time():
    drive = Drive(CombineLatest("n", "a", "b", in_order=True)).batch(["a1", "a3"], [1, 3], "a").batch(["b2"], [2], "b")
    drive.advance(5).batch(["b4"], [4], "b")
    assert (drive.out["out"], drive.times["out"], drive.late_items) == ([("a1", "b2"), ("a3", "b2")], [2, 3], ["b4"])


@pytest.mark.parametrize("in_order", [False, True])
def test_the_node_checks_pass(in_order):
    node = CombineLatest("n", "a", "b", key=lambda n: n % 3, in_order=in_order)
    assert check_logic(node, range(30), [float(n - n % 4 * 2) for n in range(30)], ports="ab" * 15, lag=3).out["out"]


@pytest.mark.parametrize(("inputs", "key"), [("a", None), ("aa", None), (["a", 1], None), ("ab", {"a": len})])
def test_wrong_inputs_are_refused(inputs, key):
    with pytest.raises(GraphError):
        CombineLatest("n", *inputs, key=key)
