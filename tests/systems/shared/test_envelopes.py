"""An envelope hides no field silently, and a copy keeps the parts of a message or says which it cannot."""

import json

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Message, SQLiteTable
from streamweave_lab.connectors.messages.message import NullMessage, headers_of, is_tombstone, pairs_of
from streamweave_lab.graph.fields.fields import ENVELOPE_NAMES
from streamweave_lab.state.store import EncodedState
from tests.systems.shared.board import Board, FromBoard, ToBoard
from tests.systems.shared.test_formats import read
from tests.warned import warnings_among

pytestmark = pytest.mark.filterwarnings("ignore:.*(of the envelope|cannot write the):RuntimeWarning")

ROWS = [{"time": 60 * n, "key": "a", "value": n, "topic": "log", "position": 100 + n} for n in range(3)]
MINUTES = sw.Tumbling(seconds=60)


def run_with(step, time=lambda message: 0, **options):
    source = FromBoard(Board([json.dumps(row) for row in ROWS]), envelope=True, time=time)
    return sw.Graph("g", source >> step >> sw.Collect("all")).run_to_end(**options)


def warnings_of(run):
    return [each.message for each in warnings_among(run.status().events)]


def test_the_names_that_may_hide_a_field_are_those_of_a_message():
    assert Message._fields == ENVELOPE_NAMES


@pytest.mark.parametrize(
    ("name", "step", "options"),
    [
        ("position", sw.Window("step", sw.count(), MINUTES), {"time": "position"}),
        ("key", sw.Window("step", sw.count(), MINUTES, key="key"), {}),
        ("value", sw.Select("step", "value"), {}),
        ("position", sw.Window("step", sw.sum("position"), MINUTES), {}),
        ("time", sw.Filter("step", sw.col("time") > 0), {}),
    ],
)
def test_a_name_that_the_envelope_and_its_value_both_have_is_reported_once(name, step, options):
    (said,) = warnings_of(run_with(step, **options))
    assert f'write sw.col("value")["{name}"]' in said


def test_a_column_of_a_table_that_both_have_is_reported(tmp_path):
    source = FromBoard(Board([json.dumps(row) for row in ROWS]), envelope=True)
    table = SQLiteTable("table", tmp_path / "rows.db", "rows", columns=["topic", "position"])
    (said,) = warnings_of(sw.Graph("g", source >> table).run_to_end())
    assert '"position" means the position of the envelope' in said


def test_a_row_that_is_made_of_a_message_reports_each_field_that_it_loses():
    said = " ".join(warnings_of(run_with(sw.Assign("step", one=1))))
    assert [name for name in ENVELOPE_NAMES if f'"{name}" means' in said] == ["value", "position", "key", "time"]


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
def test_the_remedy_reaches_the_field_and_a_field_that_is_equal_makes_no_difference(options):
    inner = sw.col("value")
    run = run_with(sw.Window("step", sw.sum(inner["value"]), MINUTES, key="topic"), inner["time"], **options)
    assert ([(each.start, each.value) for each in run["all"].items], warnings_of(run)) == (
        [(0, 0), (60, 1), (120, 2)],
        [],
    )


@pytest.mark.parametrize("payloads", [[b"null"], [b"null", None]])
def test_null_is_no_tombstone(payloads):
    good, _ = read(payloads, envelope=True)
    assert list(map(is_tombstone, good)) == [payload is None for payload in payloads]


def test_null_and_repeated_headers_outlast_a_checkpoint():
    pairs = [("via", b"edge"), ("id", b"\xff"), ("via", b"hub")]
    back = EncodedState.of(NullMessage(None, "log", headers=headers_of(pairs))._replace(key=b"k"), 1).value()
    assert (is_tombstone(back), list(pairs_of(back.headers))) == (False, pairs)
    assert back == Message(None, "log", key=b"k", headers={"via": b"hub", "id": b"\xff"})


@pytest.mark.parametrize(
    ("message", "parts"),
    [
        (Message(None, "log", key=b"k"), ["keys", "tombstones"]),
        (Message(1, "log", headers={"a": "b"}), ["headers"]),
        (NullMessage(None, "log", 7, key=7, headers={}, time=1.0), []),
    ],
)
def test_a_sink_says_once_which_parts_its_system_has_no_place_for(message, parts):
    run = sw.Graph("g", sw.Replay("in", [message] * 3) >> ToBoard(Board())).run_to_end()
    assert sorted(said.split("write the ")[1].split()[0] for said in warnings_of(run)) == parts
