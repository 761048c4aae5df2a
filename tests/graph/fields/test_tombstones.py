"""A message without a value, in nodes that read fields by name."""

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Message

CHANGES = [Message(value, "stock", key="a") for value in (None, {"qty": 5}, None, {"qty": 7}, {})]


def through(node):
    return sw.Graph("stock", sw.Replay("changes", CHANGES) >> node >> sw.Collect("out")).run_to_end()["out"].items


@pytest.mark.parametrize(
    ("node", "expected"),
    [
        (sw.Reduce("node", {"n": sw.sum("qty")}), [0, 5, 5, 12, 12]),
        (sw.Select("node", n="qty"), [None, 5, None, 7, None]),
        (sw.Assign("node", twice=sw.col("qty") * 2, n=sw.col("twice") + 1), [None, 11, None, 15, None]),
    ],
)
def test_the_fields_of_a_tombstone_are_missing(node, expected):
    assert [row["n"] for row in through(node)] == expected


def test_a_tombstone_takes_its_key_out_of_a_ranking():
    assert [len(each.items) for each in through(sw.TopK("best", 3, "qty", unique="key"))] == [1, 0, 1, 0]


def test_a_tombstone_does_not_hide_a_misspelt_name():
    with pytest.warns(RuntimeWarning, match="did you mean 'qty'"):
        through(sw.Reduce("stock", sw.sum("qyt")))
