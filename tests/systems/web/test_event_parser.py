"""The parser of server-sent events follows the HTML standard, wherever the network cuts the bytes."""

import tracemalloc
from random import Random

import pytest

from streamweave_lab.connectors.web.push.event_parser import EventParser


def parsed(stream, max_bytes=100):
    """Return the events, which must be the same for pieces of any size."""
    whole, dice = EventParser(max_bytes).feed(stream), Random(1)
    for most in (1, 2, 3, 9):
        parser, events, rest = EventParser(max_bytes), [], stream
        while rest:
            size = dice.randint(0, most)
            events, rest = events + parser.feed(rest[:size]), rest[size:]
        assert events == whole
    return whole


@pytest.mark.parametrize("end", [b"\n", b"\r", b"\r\n"])
@pytest.mark.parametrize(
    ("stream", "events"),
    [
        (b"data: a\ndata:b\ndata:  c \n\n", [(b"a\nb\n c ", "message", "")]),
        (b"\xef\xbb\xbfdata: a\n\n\xef\xbb\xbfdata: b\n\n", [(b"a", "message", "")]),
        (b": hello\n\n\nData: a\nother: b\n\nevent: lost\n\ndata: a:b\n\n", [(b"a:b", "message", "")]),
        (b"data\n\ndata\ndata\n\ndata: unfinished\n", [(b"", "message", ""), (b"\n", "message", "")]),
        (b"event: add\nid: 7\ndata: a\n\ndata: b\n\n", [(b"a", "add", "7"), (b"b", "message", "7")]),
        (
            b"id: 7\n\nid: a\0\ndata: a\n\nid\n\n",
            [(None, "message", "7"), (b"a", "message", "7"), (None, "message", "")],
        ),
    ],
)
def test_fields_are_read_as_the_standard_says(stream, events, end):
    assert parsed(stream.replace(b"\n", end)) == events


def test_only_cr_and_lf_end_a_line():
    text = "a\u2028b\u2029c\x85d\x0be\x0cf\x1cg".encode()
    assert parsed(b"data: " + text + b"\n\n") == [(text, "message", "")]


@pytest.mark.parametrize(("value", "seconds"), [(b"1500", 1.5), (b"1.5", None), (b"-1", None), (b"", None)])
def test_retry_counts_only_if_it_has_nothing_but_digits(value, seconds):
    (parser := EventParser(100)).feed(b"retry: " + value + b"\n")
    assert parser.retry == seconds


@pytest.mark.parametrize("piece", [b"x" * 60_000, b"x" * 60_000 + b"\ndata: "], ids=["one line", "many lines"])
def test_an_endless_event_takes_little_memory_and_the_next_is_whole(piece):
    parser = EventParser(10_000)
    tracemalloc.start()
    try:
        events = [event for each in [b"data: ", *[piece] * 200, b"\n\ndata: 1\n\n"] for event in parser.feed(each)]
        assert tracemalloc.get_traced_memory()[1] < 1_000_000
    finally:
        tracemalloc.stop()
    assert (len(events[0].data) > 10_000, events[1].data) == (True, b"1")
