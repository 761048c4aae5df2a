"""Progress and time left, against runs in virtual time whose work is known."""

import asyncio
import bz2
import gzip
import json
import random

import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.cli.commands.top.header import header
from streamweave_lab.cli.service.progress_bar import facts
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.cluster.virtual import ShardedRun, VirtualShards
from streamweave_lab.testing.loop import run_virtual


def api(seconds=0.1, concurrency=1, name="api"):
    async def call(item):
        await asyncio.sleep(seconds() if callable(seconds) else seconds)
        return item

    return sw.MapAsync(name, call, concurrency=concurrency)


def rows(count=600, name="rows", **options):
    return sw.Replay(name, range(count), **options)


def uneven():
    dice = random.Random(1)
    return [rows() >> api(lambda: dice.uniform(0, 0.2))]


def branches():
    source = rows()
    return [source >> api(0.01, name="fast"), source >> api()]


def shared():
    slow = api()
    return [rows(200) >> slow, rows(400, "more") >> slow]


GRAPHS = {
    "a slow step": lambda: [rows() >> api()],
    "a paced source": lambda: [rows(every=0.1) >> sw.Map("same", abs)],
    "calls of uneven length": uneven,
    "bursts": lambda: [rows(1000) >> api(3, 50)],
    "a filter": lambda: [rows(6000) >> sw.Filter("few", lambda n: n % 10 == 0) >> api()],
    "many of one": lambda: [rows(60) >> sw.FlatMap("many", lambda n: [n] * 10) >> api()],
    "a window": lambda: [rows(6000, time=float) >> sw.Window("tens", sw.count(), sw.Tumbling(seconds=10)) >> api()],
    "a fast and a slow branch": branches,
    "two sources and one step": shared,
}
"""Each takes a minute."""


def graph_of(paths, capacity=None):
    paths = [path.capacity(capacity) if capacity else path for path in paths]
    return sw.Graph("g", *(path >> sw.Count(f"out{n}") for n, path in enumerate(paths)))


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("capacity", [None, 100_000])
@pytest.mark.parametrize("kind", GRAPHS)
def test_the_share_done_and_the_time_left_are_right_all_along(kind, capacity):
    async def main():
        run, looks = graph_of(GRAPHS[kind](), capacity).start(), []
        while not run.settled:  # not a wait: it takes samples
            await asyncio.sleep(0.5)
            looks.append(run.status())
        return looks

    *looks, last = run_virtual(main())
    assert (last.progress.done, last.progress.seconds_left) == (last.progress.total, None)
    for look in looks[12:-12]:
        assert look.progress.done / look.progress.total == pytest.approx(look.uptime / last.uptime, abs=0.06)
        assert look.progress.seconds_left == pytest.approx(last.uptime - look.uptime, rel=0.2)


def after(seconds, graph):
    async def main():
        run = graph.start()
        await asyncio.sleep(seconds)
        status = run.status()
        await run.stop()
        return status, run.status()

    return run_virtual(main())


def test_the_first_look_is_right_in_every_view_and_what_a_stop_drops_is_not_done():
    status, stopped = after(15.01, graph_of([rows(5000) >> api()], 10_000))
    assert facts(status) == "150 of 5,000 items, 10/s, 8:05 left"
    assert any(f"3% · {facts(status)}" in line.plain for line in header(status, 200))
    assert stopped.progress.done == 150


def test_a_source_that_is_done_at_once_does_not_shorten_the_time_of_a_slow_one():
    status, _ = after(10, graph_of([rows(100_000, "many") >> sw.Map("same", abs), rows() >> api()]))
    assert status.progress.seconds_left == pytest.approx(50, rel=0.05)


def test_one_rare_item_in_flight_does_not_undo_the_work_before_it():
    status, _ = after(30.1, graph_of([rows(every=0.1) >> sw.Filter("rare", lambda n: n == 300) >> api(0.2)]))
    assert status.node("api").unfinished == 1
    assert status.progress.done == pytest.approx(300, abs=10)


def test_the_time_left_ignores_a_pause_follows_a_new_speed_and_is_unknown_while_nothing_moves():
    async def look(run, seconds):
        for _ in range(seconds):
            await asyncio.sleep(1)
            progress = run.status().progress
        return progress.seconds_left and progress.seconds_left / (progress.total - progress.done)

    async def main():
        seconds = 0.1
        run = graph_of([rows(5000) >> api(lambda: seconds)]).start()
        await look(run, 10)
        await run.pause()
        assert await look(run, 100) is None
        await run.resume()
        assert await look(run, 1) == pytest.approx(0.1, rel=0.05)
        seconds = 0.02
        assert await look(run, 12) == pytest.approx(0.02, rel=0.05)
        seconds = 1000
        assert await look(run, 12) is None
        await run.stop()

    run_virtual(main())


def table(count):
    dice = random.Random(2)
    return pd.DataFrame({"n": range(count), "text": [dice.randbytes(dice.randint(5, 40)).hex() for _ in range(count)]})


def folder(frame, path, write=pd.DataFrame.to_csv):
    path.mkdir()
    for start, end in [(0, 100), (100, 2500), (2500, None)]:
        write(frame[start:end], path / f"{start:04}")


FILES = {
    "csv": (connectors.CSV, pd.DataFrame.to_csv),
    "rows that get longer": (connectors.CSV, lambda f, p: f.assign(text=["x" * (n // 10) for n in f.n]).to_csv(p)),
    "rows of two lines": (connectors.CSV, lambda f, p: f.assign(text=f.text + "\nmore").to_csv(p)),
    "gzip": (connectors.CSV, lambda f, p: p.write_bytes(gzip.compress(f.to_csv().encode()))),
    "bz2": (connectors.CSV, lambda f, p: p.write_bytes(bz2.compress(f.to_csv().encode()))),
    "zip": (connectors.CSV, lambda f, p: f.to_csv(p, compression="zip")),
    "folder": (connectors.CSV, folder),
    "parquet": (connectors.Parquet, pd.DataFrame.to_parquet),
    "parquet folder": (connectors.Parquet, lambda f, p: folder(f, p, pd.DataFrame.to_parquet)),
    "arrow": (connectors.Arrow, lambda f, p: f.to_feather(p, chunksize=3000)),
    "json": (connectors.JSONArray, lambda f, p: p.write_text(json.dumps(f.to_dict("records")))),
    "xlsx": (connectors.XLSX, lambda f, p: f[["n"]].to_excel(p, engine="openpyxl", index=False)),
    "replay": (lambda name, _: rows(4000, name), lambda *_: None),
}


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize("kind", FILES)
def test_a_file_has_a_total_and_a_resumed_run_continues_its_progress(kind, tmp_path):
    source, write = FILES[kind]
    write(table(4000), tmp_path / "input")
    graph, store = graph_of([source("rows", tmp_path / "input") >> api(1, 50)], 50), sw.SqliteStore(tmp_path / "db")

    async def check(run):
        await asyncio.sleep(5.1)
        progress, done = run.status().progress, run["out0"].count
        assert progress.done == done
        assert progress.total == pytest.approx(4000, rel=0.1)
        assert progress.seconds_left == pytest.approx((4000 - done) / 50, rel=0.2)

    async def main():
        await check(run := graph.start(store=store))
        await asyncio.sleep(30)
        await run.suspend()
        before, run = run["out0"].count, graph.start(store=store, resume=True)
        assert run.status().progress.done == before
        await check(run)
        return (await run.done()).progress

    last = run_virtual(main())
    assert (last.done, last.total, last.estimated) == (4000, 4000, False)


def test_a_followed_file_has_no_total(tmp_path):
    (tmp_path / "log").write_text("line\n" * 500)
    status, _ = after(5, graph_of([connectors.Lines("log", tmp_path / "log", follow=True) >> api()]))
    assert (status.progress.total, status.progress.seconds_left) == (None, None)


@pytest.mark.one_case_in(3)
@pytest.mark.parametrize(("from_files", "slow_first"), [(False, False), (True, False), (False, True)])
def test_on_shards_the_slow_step_decides_what_is_done(from_files, slow_first, tmp_path):
    folder(table(3000), tmp_path / "input")
    source = connectors.CSV("rows", tmp_path / "input") if from_files else rows(3000)
    keyed, slow = sw.Deduplicate("keyed", str, float("inf")), api(1, 10)
    plan = plan_spread(graph_of([source >> slow >> keyed if slow_first else source >> keyed >> slow], 10_000), 4)

    async def main():
        shards = VirtualShards(plan)
        ended = asyncio.ensure_future(shards.run())
        await asyncio.sleep(30.5)
        return ShardedRun(plan, shards.runs).status(), (await ended).status()

    look, last = run_virtual(main())
    assert look.progress.done == pytest.approx(look.node("api").sent, abs=50)
    assert look.progress.seconds_left == pytest.approx(last.uptime - look.uptime, rel=0.2)
    assert (last.progress.done, last.progress.total) == (3000, 3000)
