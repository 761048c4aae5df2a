"""Following a file that others write, truncate and rotate."""

import asyncio

import pytest

from streamweave_lab import ForEach, Graph
from streamweave_lab.connectors import CSV, JSONLines, Lines


def append(path, text):
    with path.open("a") as file:
        file.write(text)


@pytest.fixture
def log(tmp_path):
    path = tmp_path / "app.log"
    path.write_text("one\n")
    return path


def test_what_is_written_later_comes_later(polled, log):
    drive = polled(Lines("log", log, follow=True))
    assert drive.now() == ["one"]
    assert drive.node.poll(10).seconds == 0.2
    append(log, "two\nthree\n")
    assert drive.now() == ["two", "three"]


def test_an_unfinished_line_waits_for_its_end(polled, log):
    drive = polled(Lines("log", log, follow=True))
    append(log, "tw")
    assert drive.now() == ["one"]
    append(log, "o\n")
    assert drive.now() == ["two"]


def test_a_file_that_is_rotated_is_read_to_its_end_and_then_the_new_one(polled, log):
    drive = polled(Lines("log", log, follow=True))
    assert drive.now() == ["one"]
    append(log, "two\n")
    log.rename(log.with_suffix(".1"))
    assert drive.now() == ["two"]
    log.write_text("three\n")
    append(log.with_suffix(".1"), "a last word")
    assert drive.now() == ["three"]
    drive.sleep(5)
    assert drive.now() == ["a last word"]


def test_a_file_that_was_truncated_is_read_from_its_beginning(polled, log):
    drive = polled(Lines("log", log, follow=True))
    append(log, "two\n")
    assert drive.now() == ["one", "two"]
    log.write_text("3\n")
    assert drive.now() == ["3"]


def test_a_new_csv_file_begins_with_its_own_header(polled, log):
    log.write_text('a,b\n1,2\n3,"un')
    drive = polled(CSV("rows", log, follow=True))
    assert drive.now() == [{"a": "1", "b": "2"}]
    log.rename(log.with_suffix(".1"))
    log.write_text("b,c\n5,6\n")
    assert drive.now() == [{"b": "5", "c": "6"}]
    drive.sleep(5)
    assert drive.now() == []
    assert [failure.item for failure in drive.failures] == ['3,"un']


def test_line_numbers_begin_again_with_the_file(polled, log):
    drive = polled(JSONLines("values", log, follow=True))
    drive.now()
    log.write_text("1\n")
    drive.now()
    append(log, "no\n")
    drive.now()
    assert [str(failure.error).split(":")[0][-6:] for failure in drive.failures] == ["line 1", "line 2"]


def test_a_run_that_follows_a_file_ends_when_it_is_drained(log):
    async def follow():
        came = asyncio.Event()
        kept = ForEach("kept", lambda line: line == "two" and came.set())
        run = Graph("follow", Lines("log", log, follow=True) >> kept).start()
        append(log, "two\n")
        await came.wait()
        return await run.drain()

    drained = asyncio.run(follow())
    assert (drained.complete, drained.dropped) == (True, {})
