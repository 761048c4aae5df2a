"""`format=`, `types=` and `envelope=` work alike in all live sources and sinks."""

import json
from dataclasses import dataclass
from datetime import UTC, datetime
from math import inf, nan
from typing import TypedDict

import msgspec
import pytest
from pydantic import BaseModel

import streamweave_lab as sw
from streamweave_lab.connectors import Message
from streamweave_lab.errors import GraphError
from tests.systems.shared.board import Board, FromBoard, ToBoard


def read(payloads, **options):
    source = FromBoard(Board(payloads), **options)
    run = sw.Graph("g", source >> sw.Collect("good"), source.error >> sw.Collect("bad")).run_to_end()
    return run["good"].items, run["bad"].items


def write(items, **options):
    sink = ToBoard(board := Board(), **options)
    run = sw.Graph("g", sw.Replay("items", items) >> sink, sink.error >> sw.Collect("bad")).run_to_end()
    return board.written, run["bad"].items


@dataclass
class AsDataclass:
    n: int
    at: datetime


class AsStruct(msgspec.Struct):
    n: int
    at: datetime


class AsModel(BaseModel):
    n: int
    at: datetime


class AsDict(TypedDict):
    n: int
    at: datetime


@dataclass
class AsCounted:
    at: int
    count: int


AT = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


@pytest.mark.parametrize("how", ["json", json.loads])
@pytest.mark.parametrize("kind", [AsDataclass, AsStruct, AsModel, AsDict])
def test_types_make_items_of_a_class_and_refuse_what_does_not_fit(kind, how):
    fine, wrong = b'{"n": 1, "at": "2026-01-02T03:04:05Z"}', b'{"n": "one", "at": "2026-01-02T03:04:05Z"}'
    assert read([fine], types=kind, format=how, time="at") == ([kind(n=1, at=AT)], [])
    good, (bad,) = read([fine, wrong, fine], types=kind, format=how, time="at")
    assert (good, bad.item) == ([kind(n=1, at=AT)] * 2, wrong)
    assert "log, position 1" in str(bad.error)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32-be"])
def test_json_is_read_in_each_of_its_encodings(encoding):
    assert read(['{"city": "Köln"}'.encode(encoding)]) == ([{"city": "Köln"}], [])


@pytest.mark.parametrize(
    ("payload", "options", "remedy"),
    [
        (b"21.5 C", {}, 'format="text"'),
        (b"", {}, "not JSON"),
        (b"[" * 100_000, {}, "nested too deeply"),
        (b"\0\0\0\0\7\x06Ada", {}, "schema registry"),
        (None, {}, "envelope=True"),
        (b"K\xf6ln", {"format": "text"}, 'format="bytes"'),
        (b"12345", {"max_bytes": 4}, "max_bytes=4"),
        (b"x", {"format": int}, "invalid literal"),
    ],
    ids=lambda value: repr(value)[:20],
)
def test_a_bad_message_leaves_whole_by_error_with_its_place_and_the_others_go_on(payload, options, remedy):
    good, (bad,) = read([b"1", payload, b"3"], **options)
    assert ([int(each) for each in good], bad.item) == ([1, 3], payload)
    assert "log, position 1" in str(bad.error)
    assert remedy in str(bad.error)


@pytest.mark.parametrize(("how", "wanted"), [("json", "é"), ("text", '"é"'), ("bytes", '"é"'.encode())])
def test_payloads_may_be_text_or_bytes(how, wanted):
    for payloads in (['"é"'] * 2, ['"é"'.encode()] * 2, ['"é"', '"é"'.encode()], ['"é"'.encode(), '"é"']):
        assert read(payloads, format=how) == ([wanted] * 2, [])


def test_an_envelope_has_the_place_of_a_message_also_of_an_empty_or_bad_one():
    good, (bad,) = read([b"1", None, b"x"], envelope=True)
    assert (good, bad.item) == ([Message(1, "log", 0), Message(None, "log", 1)], Message(b"x", "log", 2))


@pytest.mark.parametrize("types", [None, AsCounted])
def test_names_reach_the_fields_of_an_envelope_and_those_of_its_value(types):
    payloads = [b'{"at": %d, "count": 2}' % at for at in (0, 1, 70)]
    minutes = sw.Window("minutes", sw.sum("count"), sw.Tumbling(seconds=60), key="topic")
    source = FromBoard(Board(payloads), envelope=True, types=types, time="at")
    run = sw.Graph("g", source >> minutes >> sw.Collect("all")).run_to_end()
    assert [(each.key, each.value) for each in run["all"].items] == [("log", 4), ("log", 2)]
    assert "did you mean 'count'" in str(read(payloads, envelope=True, types=types, time="cont")[1][0].error)


def test_a_function_gets_a_second_argument_only_if_it_asks_for_one():
    assert read([b"a"], format=lambda data, origin: (data, origin.topic))[0] == [(b"a", "log")]
    assert read([b"a"], format=lambda data, ctx=None: ctx.position)[0] == [0]
    assert read([b"a"], format=bytes.decode)[0] == ["a"]


def test_a_function_whose_registry_is_away_is_called_again_and_refuses_nothing():
    failures = [ConnectionRefusedError()] * 2

    def deserialize(data):
        if failures:
            raise failures.pop()
        return int(data)

    assert read([b"1", b"2"], format=deserialize) == ([1, 2], [])


def test_few_large_messages_are_read_at_a_time():
    board = Board([bytes(2**20)] * 600)
    assert sw.Graph("g", FromBoard(board, format="bytes") >> sw.Count("n")).run_to_end()["n"].count == 600
    assert max(board.limits[1:]) == 16


@pytest.mark.parametrize(
    "options",
    [{"format": "avro"}, {"format": "text", "types": AsDict}, {"types": int}, {"on_gap": "skip"}, {"max_bytes": 0}],
)
def test_a_wrong_argument_is_named_when_the_source_is_drawn(options):
    with pytest.raises(GraphError, match=[*options][-1]):
        FromBoard(Board(), **options)


def test_what_a_sink_writes_is_read_back_equal():
    plain = [{"a": 1, "b": None, "c": "é\u2028", "d": 0.1, "e": 2**70}] * 3
    for items in (plain, [*plain, {"in": {"deep": [1]}}, [1], "text", None]):
        assert read(write(items)[0]) == (items, [])
    assert read(write([AsDataclass(1, AT)])[0], types=AsDataclass)[0] == [AsDataclass(1, AT)]
    assert write([Message({"a": 1}, "log", 7)])[0] == [b'{"a":1}']


@pytest.mark.parametrize(
    ("how", "fine", "wrong"),
    [
        ("json", {"a": 1}, {"a": nan}), ("json", {"a": 1}, {"a": -inf}), ("json", {"a": 1}, {"a": object()}),
        ("text", "a", b"a"), ("text", "a", "\ud800"), ("bytes", b"a", "a"), (lambda item: item, "a", 1),
    ],
)  # fmt: skip
def test_an_item_that_the_format_cannot_hold_leaves_by_error(how, fine, wrong):
    written, (bad,) = write([fine, wrong, fine], format=how)
    assert (len(written), bad.item) == (2, wrong)


def test_an_error_of_a_format_that_has_no_text_is_named_by_its_class():
    def decode(payload):
        raise LookupError

    _, [failure] = read([b"x"], format=decode)
    assert str(failure.error).endswith(": LookupError")
