"""A pipe cannot be read again, so a drain sends what was written to it, or says what is lost."""

import asyncio
import gzip
import os
import subprocess
import sys

import pytest

import streamweave_lab as sw
from streamweave_lab.cli.exit_codes import exit_code
from streamweave_lab.connectors import CSV, JSONLines, Lines
from streamweave_lab.state.stores.sqlite import SqliteStore
from streamweave_lab.status.ending import how_ended

LINES = [str(n) for n in range(2000)]
DATA = "".join(f"{line}\n" for line in LINES).encode()


@pytest.fixture
def pipe(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    return tmp_path / "pipe"


@pytest.fixture
def writer(pipe):
    with pipe.open("r+b", buffering=0) as file:  # unlike "wb", this does not wait for a reader
        yield file


async def held_up(source, **options):
    """Return a run that has begun to read and is held up by its first item, and the event that lets it go on."""
    began, go_on = asyncio.Event(), asyncio.Event()

    async def hold(item):
        began.set()
        await go_on.wait()
        return item

    path = (source >> sw.MapAsync("hold", hold, concurrency=1)).capacity(8) >> sw.Collect("all")
    run = sw.Graph("piped", path, source.error >> sw.Collect("bad")).start(**options)
    await began.wait()
    return run, go_on


async def drained(run, go_on):
    go_on.set()
    report = await run.drain(timeout=120)
    assert (report.complete, list(report.dropped)) == ((False, ["lines"]) if warns(run) else (True, []))
    assert exit_code(run.status()) == (3 if warns(run) else 0)
    assert how_ended(run.status()) == "drained"
    return run["all"].items


def warns(run):
    return "source.lines_lost" in {each.event for each in run.status().events}


@pytest.mark.parametrize("follow", [False, True])
@pytest.mark.parametrize("writer_ends", [False, True])
def test_a_drain_sends_every_line_that_was_written(pipe, writer, follow, writer_ends):
    async def main():
        writer.write(DATA)
        run, go_on = await held_up(Lines("lines", pipe, follow=follow))
        writer.write(b"last\n")
        if writer_ends:
            writer.close()
        assert await drained(run, go_on) == [*LINES, "last"]
        assert not warns(run)

    asyncio.run(main())


def test_a_suspend_sends_them_too(pipe, writer, tmp_path):
    async def main():
        writer.write(b"n,m\n" + DATA.replace(b"\n", b",1\n"))
        run, go_on = await held_up(CSV("rows", pipe), store=SqliteStore(tmp_path / "state.db"))
        go_on.set()
        await run.suspend(timeout=120)
        assert [row["n"] for row in run["all"].items] == LINES

    asyncio.run(main())


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_a_bad_line_is_refused_and_half_a_line_is_reported(pipe, writer, pack):
    async def main():
        writer.write(pack(DATA + b"bad\n12"))
        run, go_on = await held_up(JSONLines("lines", pipe))
        assert await drained(run, go_on) == list(range(2000))
        assert [failure.item for failure in run["bad"].items] == ["bad"]
        assert warns(run)

    asyncio.run(main())


def test_lines_that_miss_the_time_limit_are_counted(pipe, writer):
    async def main():
        writer.write(DATA)
        run, _ = await held_up(Lines("lines", pipe))
        assert sum((await run.drain(timeout=0.01)).dropped.values()) == len(LINES)

    asyncio.run(main())


def test_a_stop_counts_every_line_that_was_written(pipe, writer):
    async def main():
        writer.write(DATA)
        run, _ = await held_up(Lines("lines", pipe))
        assert sum((await run.stop()).dropped.values()) == len(LINES)
        assert "at least 2,000 items dropped" in run.events[0].message

    asyncio.run(main())


def test_a_suspend_that_loses_half_a_line_is_saved_and_says_so(pipe, writer, tmp_path):
    async def main():
        writer.write(b"1\n2\n3")
        run, go_on = await held_up(Lines("lines", pipe), store=SqliteStore(tmp_path / "state.db"))
        go_on.set()
        report = await run.suspend(timeout=120)
        assert (report.committed, report.dropped) == (True, {"lines": 1})
        assert (how_ended(run.status()), exit_code(run.status())) == ("suspended", 3)

    asyncio.run(main())


def test_lines_that_no_node_wants_are_not_a_loss(pipe, writer):
    writer.write(DATA + b"half")
    run = sw.Graph("head", Lines("lines", pipe) >> sw.Take("few", 3) >> sw.Count("out")).run_to_end(deterministic=False)
    assert (run.status().losses, exit_code(run.status())) == ((), 0)


def test_an_endless_writer_does_not_hold_up_a_drain(pipe, writer):
    async def main():
        numbers = [int(line) for line in await drained(*await held_up(Lines("lines", pipe)))]
        assert numbers == list(range(len(numbers)))

    with subprocess.Popen(
        [sys.executable, "-c", "for n in range(10**12): print(f'{n:500}')"], stdout=writer
    ) as endless:
        try:
            asyncio.run(main())
        finally:
            endless.kill()
