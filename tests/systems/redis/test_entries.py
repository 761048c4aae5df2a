"""Entries become items, and items become entries."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.connectors.redis.entries import EntryValues, entry_of
from streamweave_lab.errors import GraphError
from tests.systems.redis.runs import read, write


@dataclass
class Click:
    user: str | None
    n: int
    at: datetime | None = None
    extra: Any = None


def test_an_entry_is_a_dict_of_its_texts(server, stream):
    entries = [
        {"user": "ada", "n": "3"},
        {"n": "007", "user": "null"},
        {"other": ""},
        {"other": "a\0b"},
        {"user": "é", "n": b"\xff"},
    ]
    server.add(stream, entries)
    assert read(server, stream) == (entries, [])


def test_a_class_converts_texts_as_for_csv_and_an_entry_that_does_not_fit_leaves_by_error(server, stream):
    first = {"User": "ada", "n": 3, "at": "2026-05-02T10:00:00Z", "unused": b"\xff"}
    ids = server.add(stream, [first, {"user": "", "n": "many"}, {"user": "", "n": 4}, {"user": "ben"}])
    items, [wrong, short] = read(server, stream, types=Click)
    assert items == [Click("ada", 3, datetime(2026, 5, 2, 10, tzinfo=UTC)), Click(None, 4)]
    assert wrong.item == {"user": "", "n": "many"}
    assert f"{stream}, position {ids[1]}: column 'n': 'many'" in str(wrong.error)
    assert str(short.error).endswith("it has the fields ['user'], and types= needs each of ['user', 'n'] once")


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"types": "guess"}, {"at": 1700000000.5, "code": "007", "n": 3}),
        ({"time": "at"}, {"at": 1700000000.5, "code": "007", "n": 3}),
        ({"types": {"n": str, "absent": int}}, {"at": 1700000000.5, "code": "007", "n": "3"}),
        ({"types": "text"}, {"at": "1700000000.5", "code": "007", "n": "3"}),
    ],
)
def test_types_can_be_guessed_and_are_if_the_time_is_named(server, stream, options, expected):
    server.add(stream, [{"at": 1700000000.5, "code": "007", "n": 3}])
    assert read(server, stream, **options) == ([expected], [])


def test_one_field_can_hold_the_item(server, stream):
    good = '{"user": "ada", "n": 3}'
    server.add(stream, [{"data": good}, {"data": "{"}, {"kind": "x", "data": good}, {"body": good}])
    items, [broken, other] = read(server, stream, field="data", types=Click)
    assert items == [Click("ada", 3)] * 2
    assert (broken.item, other.item) == (b"{", {"body": good})
    assert "one field 'data', and has ['body']" in str(other.error)
    assert read(server, stream, field="data", format="text")[0] == [good, "{", good]


def test_the_sink_can_write_the_item_into_one_field(server, stream):
    write(server, stream, [{"n": 1}], field="data")
    write(server, stream, ["hello"], field="line", format="text")
    assert server.read(stream) == [{"data": '{"n":1}'}, {"line": "hello"}]


def test_an_envelope_has_the_stream_the_id_and_its_time(server, stream):
    server.client.xadd(stream, {"n": 1}, "5-1")
    server.client.xadd(stream, {"n": 2}, "1700000000500-0")
    messages = [(each.value, each.topic, each.position, each.time) for each in read(server, stream, envelope=True)[0]]
    assert messages == [({"n": "1"}, stream, "5-1", None), ({"n": "2"}, stream, "1700000000500-0", 1700000000.5)]


@pytest.mark.parametrize("options", [{}, {"field": "n", "format": "text"}])
def test_an_oversize_entry_and_one_with_a_field_twice_leave_by_error(server, stream, options):
    server.add(stream, [{"n": "x" * 200}, {"n": "small"}])
    server.client.execute_command("XADD", stream, "*", "n", "1", "n", "2")
    items, [large, twice] = read(server, stream, max_bytes=100, **options)
    assert len(items) == 1
    assert "raise max_bytes=100" in str(large.error)
    assert twice.item == {"n": ["1", "2"]}


def test_a_copy_has_the_same_entries(server, stream):
    odd = [
        {"n": "1.50", "s": '"x"', "e": ""},
        {b"\xfe": b"\xff\0"},
        {"a": "1", "_json": "x"},
        {"_json": "{}", "b": "2"},
    ]
    server.add(stream, [{"user": "ada", "n": 3}, *odd])
    write(server, stream, [{"n": 1.5, "deep": {"a": [None]}, "s": "3"}, 7])
    copy = c.RedisStream("out", server.address, f"{stream}-copy")
    sw.Graph("copy", c.Redis("in", server.address, stream, follow=False) >> copy).run_to_end()
    before, after = ([[*fields.items()] for _, fields in server.client.xrange(each)] for each in (stream, copy.stream))
    assert after == before


def test_what_the_sink_writes_is_read_back_equal(server, stream):
    items = [{"n": 3, "s": "3", "none": None, "deep": {"a": [1.0, True]}}, {"s": "null"}, {}, [1], "text", None, 2**70]
    assert write(server, stream, items) == []
    assert repr(read(server, stream)[0]) == repr(items)
    assert server.read(stream)[1] == {"s": "null"}


def test_a_class_is_read_back_equal(server, stream):
    clicks = [Click("", 1, datetime(2026, 5, 2, tzinfo=UTC), {"a": 1}), Click(None, 2), Click("null", 3, extra="4")]
    write(server, stream, [*clicks, {"user": None, "n": "4"}])
    assert read(server, stream, types=Click) == ([*clicks, Click(None, 4)], [])


NAMES = st.sampled_from(["a", "b", "_json", "_item", ""])
PLAIN = st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False, allow_infinity=False)
TEXTS = st.text('a1"é\n\\', max_size=4) | st.sampled_from(["1", "null", '["a"]', '["_json"]'])
VALUES = st.recursive(PLAIN | TEXTS, lambda inner: st.lists(inner) | st.dictionaries(NAMES, inner), max_leaves=6)


@seed(1)
@given(st.lists(VALUES | st.dictionaries(NAMES, PLAIN | TEXTS), min_size=1, max_size=20))
def test_any_values_of_json_come_back(items):
    assert repr(EntryValues(None, {}).convert([entry_of(item) for item in items])) == repr(items)


def test_an_item_that_cannot_be_an_entry_leaves_by_error(server, stream):
    wide = [dict.fromkeys(map(str, range(width)), "x") for width in (3_900, 3_901)]
    bad = [{"n": float("nan")}, {"n": object()}, {"n": "\ud800"}, wide[1]]
    assert len(write(server, stream, [*bad, wide[0]])) == 4
    assert server.read(stream) == [wide[0]]


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"streams": []}, "streams must be"),
        ({"streams": b"clicks"}, "streams must be"),
        ({"start": "$"}, "start must be"),
        ({"start": None}, "start must be"),
        ({"start": 1700000000000}, "seconds since 1970"),
        ({"start": datetime(2026, 1, 1)}, "zone"),
        ({"format": "text"}, 'field="data"'),
        ({"types": {"n": list}}, "give one of the types"),
        ({"follow": False, "wait_for_streams": True}, "cannot wait"),
        ({"server": "http://localhost"}, "must be like redis://"),
        ({"server": "redis://localhost/clicks"}, "must be like redis://"),
        ({"server": "redis://localhost?decode_responses=1"}, "may only have"),
        ({"server": "redis://localhost?socket_timeout=0"}, "above 0"),
    ],
)
def test_a_wrong_argument_of_the_source_is_refused(options, said):
    with pytest.raises(GraphError, match=said):
        c.Redis("in", **{"server": "localhost:6379", "streams": "clicks", **options})


@pytest.mark.parametrize("options", [{"stream": ["a"]}, {"max_length": 0}, {"on_gap": "skip"}, {"field": 1}])
def test_a_wrong_argument_of_the_sink_is_refused(options):
    with pytest.raises(GraphError, match=f"{next(iter(options))} must be"):
        c.RedisStream("out", "localhost", **{"stream": "clicks", **options})
