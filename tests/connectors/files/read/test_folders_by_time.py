"""With time=, a folder gives what one sorted file gives, however its files are named and divided."""

import asyncio
import os
import random
import subprocess
import sys
from collections import Counter
from contextlib import contextmanager
from itertools import accumulate
from pathlib import Path
from tempfile import TemporaryDirectory

import fsspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.connector_base.splits import split, splits
from streamweave_lab.connectors import JSONLines, Lines
from streamweave_lab.connectors.files.read import list_reader, text_file, text_reader
from streamweave_lab.connectors.files.read.records import reader as record_reader
from streamweave_lab.state.codec import codec
from streamweave_lab.testing.loop import run_virtual
from tests.connectors.conftest import Polled
from tests.connectors.folders import FORMATS, ids, json_lines, time_of
from tests.connectors.following import append
from tests.examples import examples
from tests.waiting import until

DIVISIONS = {
    "by month": lambda row, _: str(row["t"] // 40),
    "by host": lambda _, dice: f"host{dice.randrange(5)}",
    "rotated": lambda row, _: f"app.{99 - row['t'] // 70}",
    "partitioned": lambda row, dice: f"month={row['t'] // 60}/kind={dice.randrange(2)}/part-0",
    "at random": lambda _, dice: f"{dice.randrange(30)}",
}


def divided(seed, division, *, disorder=0):
    """Return rows by the name of their file."""
    dice, files = random.Random(seed), {}
    steps = [dice.choice([0, 1, 1, 2, 15]) for _ in range(dice.choice([1, 30, 200]))]
    for number, time in enumerate(accumulate(steps)):
        row = {"t": time, "id": number}
        files.setdefault(DIVISIONS[division](row, dice), []).append(row)
        row["t"] -= dice.randint(0, disorder)
    return files


@contextmanager
def folder_of(files, form, *, is_tight=False):
    """With `is_tight`, pieces and budgets are so small that these few rows meet every limit."""
    with TemporaryDirectory() as name, pytest.MonkeyPatch.context() as patch:
        for file, rows in files.items():
            FORMATS[form].put(Path(name), file, rows)
        if is_tight:
            limits = {
                list_reader: {"_SMALL_FILE_BYTES": 0},
                text_file: {"CHUNK_BYTES": 50, "_GRACE": 0},
                text_reader: {"_MAX_KEPT_BYTES": 20_000, "_PEEK_BYTES": 10},
            }
            limits[record_reader] = {
                "_MAX_OPEN_FILES": 2,
                "_PEEKED_RECORDS": 5,
                "_MAX_KEPT_BYTES": 500,
                "_RECORDS_PER_READ": 2,
            }
            limits |= {
                splits: {"_MERGE_SIZE": 7, "MAX_LEAD_ITEMS": 3, "MAX_LEAD_ITEMS_OVER_PEERS": 3},
                split: {"_BUFFER_BYTES": 1},
            }
            for module, values in limits.items():
                for limit, value in values.items():
                    patch.setattr(module, limit, value)
        yield Path(name)


def windowed(source, seconds=10):
    window = sw.Window("tens", sw.count(), sw.Tumbling(seconds=seconds), key=lambda row: int(row["id"]) % 3)
    ends = window.late >> sw.Collect("late"), source >> sw.Collect("rows")
    return sw.Graph("folder", source >> window >> sw.Collect("windows"), *ends)


def counts(run):
    return sorted((each.start, each.key, each.value) for each in run["windows"].items)


def expected(rows):
    return sorted((*place, count) for place, count in Counter((r["t"] // 10 * 10, r["id"] % 3) for r in rows).items())


async def started(graph, shards):
    """Return a function that gives the run as it is now, and one that ends it."""
    if shards is None:
        run = graph.start()
        return lambda: run, run.stop
    cluster = VirtualShards(plan := plan_spread(graph, shards))
    task = asyncio.create_task(cluster.run())
    await asyncio.sleep(0)

    async def stop():
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)

    return lambda: ShardedRun(plan, cluster.runs), stop


CASES = {"seed": st.integers(0, 2**32), "division": st.sampled_from(list(DIVISIONS)), "is_tight": st.booleans()}


@pytest.mark.one_case_in(4)
@pytest.mark.parametrize("form", FORMATS)
@settings(max_examples=examples(8), deadline=None)
@given(**CASES, shards=st.sampled_from([None, None, 2, 7]), follow=st.booleans())
def test_no_row_is_late_because_of_how_files_are_named_or_divided(form, seed, division, is_tight, shards, follow):
    files = divided(seed, division)
    rows = [row for each in files.values() for row in each]

    async def main(folder):
        source = FORMATS[form].source("in", folder, time=time_of, follow=follow, idle_after=1)
        now, stop = await started(windowed(source), shards)
        await asyncio.sleep(12)
        run = now()
        found = list(run["rows"].items), counts(run), list(run["late"].items)
        await stop()
        return found

    with folder_of(files, form, is_tight=is_tight) as folder:
        sent, windows, late = run_virtual(main(folder))
    still_open = max(row["t"] for row in rows) // 10 * 10 if follow else None
    assert (late, sorted(ids(sent))) == ([], sorted(ids(rows)))
    assert windows == [each for each in expected(rows) if each[0] != still_open]
    if shards is None and not follow:
        assert list(map(time_of, sent)) == sorted(map(time_of, rows))


@pytest.mark.parametrize("form", ["csv", "parquet"])
@settings(max_examples=examples(10), deadline=None)
@given(**CASES, lag=st.sampled_from([0, 5, 25]))
def test_a_row_is_late_exactly_if_it_is_late_in_its_own_file(form, seed, division, is_tight, lag):
    files, late = divided(seed, division, disorder=25), []
    for rows in files.values():
        newest = accumulate((row["t"] for row in rows), max)
        late += [row for row, top in zip(rows, newest, strict=True) if row["t"] // 10 * 10 + 10 <= top - lag]
    with folder_of(files, form, is_tight=is_tight) as folder:
        run = windowed(FORMATS[form].source("in", folder, time=time_of, lag=lag)).run_to_end()
    assert sorted(ids(run["late"].items)) == sorted(ids(late))


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("form", ["gzip", "csv", "json", "parquet"])
@settings(max_examples=examples(8), deadline=None)
@given(**CASES, follow=st.booleans(), limits=st.lists(st.integers(1, 40), min_size=1, max_size=5))
def test_a_source_that_is_resumed_again_and_again_sends_what_an_uninterrupted_one_does(
    form, seed, division, is_tight, follow, limits
):
    files = divided(seed, division, disorder=3)
    total = sum(map(len, files.values()))

    def read(drive, most):
        items = []
        while len(items) < most:
            answer = drive.node.poll(most - len(items))
            drive.sleep(answer.seconds) if isinstance(answer, sw.Wait) else items.extend(answer)
        return items

    with folder_of(files, form, is_tight=is_tight) as folder:
        source, sent = FORMATS[form].source("in", folder, time=time_of, follow=follow), []
        whole = read(drive := Polled(source), total)
        drive.node.closed()
        drive = Polled(source)
        for limit in limits:
            sent += read(drive, min(limit, total - len(sent)))
            state = codec.decode(codec.encode(drive.node.snapshot()))
            drive.node.closed()
            (drive := Polled(source)).node.restore(state)
        sent += read(drive, total - len(sent))
        drive.node.closed()
    assert sorted(ids(sent)) == sorted(ids(whole)) == list(range(total))
    assert follow or sent == whole


@pytest.mark.parametrize("form", ["jsonl", "parquet"])
def test_without_times_files_come_in_the_order_of_their_names_and_with_them_also_from_a_bucket(form, tmp_path):
    files = {str(month): [{"t": month, "id": 0}] for month in range(1, 13)}
    bucket = fsspec.filesystem("memory")
    for name, rows in files.items():
        path = FORMATS[form].put(tmp_path, name, rows)
        bucket.pipe(f"/{tmp_path.name}/{path.name}", path.read_bytes())
    for place in (tmp_path, f"memory://{tmp_path.name}/"):
        for time, order in ((None, sorted(files)), (time_of, files)):
            run = sw.Graph("read", FORMATS[form].source("in", place, time=time) >> sw.Collect("all")).run_to_end()
            assert run["all"].items == [row for name in order for row in files[name]]


def test_rows_without_a_time_and_bad_lines_leave_by_error_and_move_nothing(tmp_path):
    (tmp_path / "a.jsonl").write_text('oops\n{"t": 20, "id": 2}\n{"id": 9}\n{"t": 4e12, "id": 8}\n{"t": 40, "id": 4}\n')
    (tmp_path / "b.jsonl").write_text(json_lines([{"t": 10, "id": 1}, {"t": 30, "id": 3}, {"t": 50, "id": 5}]))
    source = JSONLines("in", tmp_path, time=time_of, ahead=60)
    run = sw.Graph("bad", source >> sw.Collect("rows"), source.error >> sw.Collect("bad")).run_to_end()
    assert ids(run["rows"].items) == [1, 2, 3, 4, 5]
    assert [each.item for each in run["bad"].items] == ["oops", {"id": 9}, {"t": 4e12, "id": 8}]


def test_a_subclass_whose_poll_makes_the_items_that_have_times_still_works(tmp_path):
    class Parsed(Lines):
        def poll(self, limit):
            answer = super().poll(limit)
            return [{"t": int(line), "id": 0} for line in answer] if isinstance(answer, list) else answer

    for name, text in (("a", "1\n2\n"), ("b", "11\n12\n")):
        (tmp_path / name).write_text(text)
    assert counts(windowed(Parsed("in", tmp_path, time=time_of)).run_to_end()) == [(0, 0, 2), (10, 0, 2)]


@pytest.mark.parametrize("shards", [None, 3])
@pytest.mark.parametrize("files", [1, 2])
def test_with_an_endless_lag_no_row_is_late(tmp_path, files, shards):
    rows = [{"t": 900 - 9 * number, "id": number} for number in range(100)]
    paths = [FORMATS["csv"].put(tmp_path, f"{number}", rows[number::files]) for number in range(files)]
    source = sw.connectors.CSV("in", tmp_path if paths[1:] else paths[0], time=time_of, lag=float("inf"))
    run = windowed(source).run_to_end(**({"shards": shards} if shards else {}))
    assert counts(run) == expected(rows)
    assert sw.Status.model_validate_json(run.status().model_dump_json()).node("in").position == 100


# --- Followed folders ---


def lines(start, stop):
    return json_lines({"t": time, "id": 0} for time in range(start, stop))


def closed_until(run):
    return max((each.end for each in run["windows"].items), default=0)


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("shards", [None, 4])
def test_a_quiet_log_holds_windows_open_for_a_minute_but_no_rows_back(tmp_path, shards):
    async def main():
        for host in "abc":
            (tmp_path / f"{host}.log").write_text(lines(0, 25))
        now, stop = await started(windowed(JSONLines("in", tmp_path, time=time_of, follow=True)), shards)
        await asyncio.sleep(5)
        for host in "ab":
            append(tmp_path / f"{host}.log", lines(25, 105))
        await asyncio.sleep(30)
        assert (len(now()["rows"].items), closed_until(now())) == (235, 20)
        append(tmp_path / "c.log", lines(25, 55))
        await asyncio.sleep(5)
        assert closed_until(now()) == 50
        await asyncio.sleep(60)
        assert (closed_until(now()), now()["late"].items) == (100, [])
        await stop()

    run_virtual(main())


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("shards", [None, 4])
@pytest.mark.parametrize("form", ["jsonl", "parquet"])
@pytest.mark.parametrize("idle_after", [None, 1])
def test_files_of_one_period_that_arrive_one_after_the_other_are_not_late(tmp_path, form, idle_after, shards):
    async def main():
        source = FORMATS[form].source("in", tmp_path, time=time_of, follow=True, idle_after=idle_after)
        now, stop = await started(windowed(source), shards)
        for hour in range(2):
            await asyncio.sleep(65.9 if hour and not idle_after else 3.9)
            for host in range(3):
                rows = [{"t": time, "id": host} for time in range(100 * hour, 100 * hour + 100)]
                FORMATS[form].put(tmp_path, f"{hour}-{host}", rows)
                await asyncio.sleep(0.3)
        await asyncio.sleep(10)
        assert (now()["late"].items, len(counts(now()))) == ([], 3 * 19)
        await stop()

    run_virtual(main())


def test_a_quiet_log_holds_windows_open_after_a_resume_too(tmp_path):
    (logs := tmp_path / "logs").mkdir()
    for number in range(100):  # so many that listing them takes several polls
        (logs / f"{number}.log").write_text(lines(0, 100 if number else 15))

    async def main(**options):
        graph = windowed(JSONLines("in", logs, time=time_of, follow=True))
        run = graph.start(store=sw.FolderStore(tmp_path / "state"), **options)
        await asyncio.sleep(3)
        await run.suspend()
        return closed_until(run), run["late"].items

    assert run_virtual(main()) == (10, [])
    append(logs / "0.log", lines(15, 35))
    assert run_virtual(main(resume=True)) == (30, [])


@pytest.mark.parametrize(("old", "new"), [("busy.log", "busy.log"), ("busy-2026-01-01.log", "busy-2026-01-02.log")])
def test_the_rotation_of_one_log_does_not_make_the_rows_of_a_quiet_one_late(tmp_path, old, new):
    async def main():
        (tmp_path / "calm.log").write_text(lines(0, 15))
        (tmp_path / old).write_text(lines(0, 20))
        run = windowed(JSONLines("in", tmp_path, time=time_of, follow=True)).start()
        await asyncio.sleep(2)
        if old == new:
            (tmp_path / old).rename(tmp_path / "busy.log.1")
        (tmp_path / new).write_text(lines(20, 50))
        await asyncio.sleep(20)
        append(tmp_path / "calm.log", lines(15, 45))
        await asyncio.sleep(2)
        assert (closed_until(run), run["late"].items) == (40, [])
        await run.stop()

    run_virtual(main())


def test_a_log_that_ended_long_ago_holds_nothing_back(tmp_path):
    async def main():
        for host, end in (("dead", 15), ("alive", 100)):
            (tmp_path / host).write_text(lines(0, end))
        os.utime(tmp_path / "dead", (1e9, 1e9))
        run = windowed(JSONLines("in", tmp_path, time=time_of, follow=True)).start()
        await asyncio.sleep(2)
        assert closed_until(run) == 90
        await run.stop()

    run_virtual(main())


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("shards", [None, 3])
def test_a_log_with_a_long_backlog_waits_for_a_quiet_one_and_then_goes_on(tmp_path, monkeypatch, shards):
    monkeypatch.setattr(splits, "MAX_LEAD_ITEMS_OVER_PEERS", splits.MAX_LEAD_ITEMS)

    async def main():
        (tmp_path / "busy.log").write_text(lines(0, 30_000))
        (tmp_path / "quiet.log").write_text(lines(0, 5))
        source = JSONLines("in", tmp_path, time=time_of, follow=True, idle_after=20)
        assert shards is None or max(len(part.files) for part in source.parts(shards)) == 1
        now, stop = await started(windowed(source, 1000), shards)
        await asyncio.sleep(15)
        assert 10_000 <= len(now()["rows"].items) < 15_000
        await asyncio.sleep(15)
        assert (len(now()["rows"].items), closed_until(now())) == (30_005, 29_000)
        await stop()

    run_virtual(main())


@pytest.mark.one_case_in(2)
@pytest.mark.parametrize("shards", [None, 4])
def test_an_idle_folder_lets_another_source_close_windows(tmp_path, shards):
    async def main():
        (tmp_path / "a.log").write_text(lines(0, 5))
        window = sw.Window("tens", sw.count(), sw.Tumbling(seconds=10), key=time_of)
        ticks = sw.Replay("ticks", [{"t": time} for time in range(1000)], time=time_of, every=1)
        folder = JSONLines("in", tmp_path, time=time_of, follow=True, idle_after=20)
        now, stop = await started(sw.Graph("two", folder >> window >> sw.Collect("windows"), ticks >> window), shards)
        await asyncio.sleep(18)
        assert closed_until(now()) == 0
        await asyncio.sleep(17)
        assert closed_until(now()) == 30
        await stop()

    run_virtual(main())


MANY_FILES = """
import resource, sys
import streamweave_lab as sw

resource.setrlimit(resource.RLIMIT_NOFILE, (128, 128))
for kind, folder in zip(sys.argv[1::2], sys.argv[2::2]):
    source = getattr(sw.connectors, kind)("in", folder, time=lambda row: row["t"])
    times = [row["t"] for row in sw.Graph("many", source >> sw.Collect("all")).run_to_end()["all"].items]
    print(len(times), times == sorted(times))
"""


@pytest.mark.long
def test_more_files_of_one_period_are_read_than_the_process_may_open(tmp_path):
    arguments = []
    for form in ("gzip", "parquet"):
        first = FORMATS[form].put(tmp_path / form, "0", [{"t": time, "id": 0} for time in range(600)])
        for number in range(1, 200):
            first.with_name(f"{number}{FORMATS[form].suffix}").write_bytes(first.read_bytes())
        arguments += [FORMATS[form].source.__name__, tmp_path / form]
    done = subprocess.run([sys.executable, "-c", MANY_FILES, *arguments], capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr) == ("120000 True\n" * 2, "")


@pytest.mark.systems
@pytest.mark.long
def test_on_a_worker_a_followed_folder_closes_windows_and_a_burst_of_files_is_not_late(tmp_path):
    (tmp_path / "first.log").write_text(lines(0, 100))
    graph = windowed(JSONLines("in", tmp_path, time=time_of, follow=True, idle_after=1))

    async def main():
        run = graph.start(workers=1, shards=6)
        try:
            await run.started()
            await until(lambda: closed_until(run) == 90, during=run)
            for number in range(1, 9):
                FORMATS["jsonl"].put(tmp_path, number, [{"t": 100 * number + time, "id": 0} for time in range(100)])
            await until(lambda: closed_until(run) == 890 and len(run["rows"].items) == 900, during=run)
            assert run["late"].items == []
        finally:
            await run.stop()

    asyncio.run(main())
