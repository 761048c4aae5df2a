"""`run.preview(change)` shows what a change would do to the next items, and the run goes on as it is."""

from __future__ import annotations

import asyncio
import json
import logging
import sqlite3
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import closing
from dataclasses import asdict
from functools import partial
from math import inf
from pathlib import Path
from random import Random
from typing import Any

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab import connectors
from streamweave_lab.engine.previewing import copying, preview, trial
from streamweave_lab.engine.starting.virtual_time import VirtualLoop
from streamweave_lab.errors import ConfigError, GraphError, IllegalMoveError, StateError
from tests.engine.repair.shop import virtual
from tests.random_graphs.watching import CountedClock
from tests.waiting import until, wait_until

ORDERS = [{"id": n, "at": float(n), "amount": n * 10 % 100} for n in range(1000)]


def _run_counted(main: Coroutine[Any, Any, None]) -> None:
    with asyncio.Runner(loop_factory=lambda: VirtualLoop(CountedClock(Random(0)))) as runner:
        runner.run(main)


counted = partial(virtual, run_with=_run_counted)
"""Work takes time on this clock, so a file is not read to its end at once."""
real = partial(virtual, run_with=asyncio.run)


def orders(**options: Any) -> Any:
    return sw.Replay("orders", ORDERS, **{"time": "at", "every": 0.1, **options})


def large() -> Any:
    return sw.Filter("large", sw.col("amount") >= sw.setting("minimum", 10, le=100))


def shop(*steps: Any, source: Any = None, sink: Any = None) -> sw.Graph:
    path = source or orders()
    for step in steps:
        path = path >> step
    return sw.Graph("shop", path >> (sink or sw.Collect("ledger")))


async def after_five(graph: sw.Graph, *config: Any, **options: Any) -> Any:
    """Return a run that has read the orders 0 to 4."""
    run = graph.start(*config, **options)
    await asyncio.sleep(0.45)
    return run


def ids(rows: list[Any]) -> list[int]:
    return [row["id"] for row in rows]


def sums(**options: Any) -> Any:
    return sw.Window("sums", {"total": sw.sum("amount")}, sw.Tumbling(**{"seconds": 10, **options}))


# --- Settings ---


@virtual
async def test_it_has_the_next_items_of_each_version_and_the_run_goes_on_unchanged() -> None:
    run = await after_five(shop(sw.Map("copy", dict), large(), sw.Map("again", dict)))
    p = await run.preview({"minimum": 40}, items=10)
    ledger = p["ledger"]
    assert ledger.before == [row for row in ORDERS[5:15] if row["amount"] >= 10]
    assert ledger.after == [row for row in ORDERS[5:15] if row["amount"] >= 40]
    assert (ids(ledger.removed), ledger.added, ledger.changed) == ([11, 12, 13], [], [])
    assert (p.items, p.first_difference, ledger.first_difference) == (10, "large", "large")
    assert (p.differs, p.complete, p.ended_early, list(p)) == (True, True, None, ["ledger"])
    assert repr(p).splitlines() == [
        "Preview of shop (minimum: 10 → 40)",
        "On the next 10 items: other rows for ledger.",
        "ledger: 9 → 6 rows (3 removed); the first difference is at large",
        *(f"  - {row}" for row in ORDERS[11:14]),
        "The functions of copy, again ran again for each version, with any side effects that they have.",
        "Open windows were closed in both versions. Nothing was written.",
    ]
    await run.done()
    assert run["ledger"].items == [row for row in ORDERS if row["amount"] >= 10]
    assert run.config.minimum == 10


@virtual
async def test_open_windows_have_their_earlier_items_and_close_in_both_versions() -> None:
    run = await after_five(shop(large(), sums()))
    p = await run.preview({"minimum": 60}, items=8)
    assert [row["total"] for row in p["ledger"].before] == [450, 30]
    assert [row["total"] for row in p["ledger"].after] == [400]
    assert [(each.before["total"], each.after["total"]) for each in p["ledger"].changed] == [(450, 400)]
    assert [row["total"] for row in p["ledger"].removed] == [30]
    assert repr(p["ledger"]).endswith("total: 450 → 400")
    await run.done()
    assert [row["total"] for row in run["ledger"].items] == [450] * 100


@virtual
async def test_a_second_preview_begins_from_the_settings_in_force_and_two_may_overlap() -> None:
    run = await after_five(shop(large()))
    await run.configure(minimum=40)
    lower, same = await asyncio.gather(run.preview({"minimum": 30}, items=10), run.preview({"minimum": 40}, items=10))
    assert [row["amount"] for row in lower["ledger"].added] == [30]
    assert (same.differs, same.first_difference, same.changes) == (False, None, ("no change",))
    assert same["ledger"].summary == "ledger: 6 rows, no difference"
    whole = await run.preview(run.graph.config_class(minimum=90), items=10)
    assert [row["amount"] for row in whole["ledger"].after] == [90]
    assert not any(runner.watchers and "Copier" in repr(runner.watchers) for runner in run.core.runners)


@virtual
async def test_a_longer_lag_shows_the_items_that_are_no_longer_late() -> None:
    rows = [{"at": float(at), "amount": 1} for at in (0, 1, 2, 3, 4, 12, 5, 13)]
    window = sums()
    source = sw.Replay("orders", rows, time="at", every=0.1)
    run = await after_five(sw.Graph("shop", source >> window >> sw.Collect("ledger"), window.late >> sw.Count("late")))
    p = await run.preview({"orders.lag": 5, "orders.every": 1})
    assert (p["late"].before, p["late"].after) == ([rows[6]], [])
    assert [(each.before["total"], each.after["total"]) for each in p["ledger"].changed] == [(5, 6)]
    assert p.notes[0].startswith("orders.every has no effect here")
    assert "With the change, sums finds 0 items late instead of 1." in p.notes
    assert (p.ended_early, p.complete) == ("all sources have ended", True)


@pytest.mark.parametrize(
    ("change", "options", "error", "words"),
    [
        ({"minimun": 40}, {}, ConfigError, "did you mean minimum"),
        ({"minimum": 101}, {}, ConfigError, "minimum = 101"),
        ({"orders.lagg": 1}, {}, ConfigError, "lagg"),
        ([("minimum", 40)], {}, TypeError, "not a list"),
        ({1: 2}, {}, TypeError, "settings by name"),
        ({}, {"items": 0}, ValueError, "from 1 to 100,000, not 0"),
        ({}, {"items": 100_001}, ValueError, "not 100,001"),
        ({}, {"items": [{"card": 4111}]}, ValueError, "not a list$"),
        ({}, {"timeout": 0}, ValueError, "timeout"),
        ({}, {"timeout": "1h"}, ValueError, "at most 600 seconds"),
        ({}, {"calls": "no"}, TypeError, "True or False"),
    ],
)
@virtual
async def test_wrong_arguments_are_refused(change: Any, options: Any, error: type[Exception], words: str) -> None:
    run = await after_five(shop(large()))
    with pytest.raises(error, match=words):
        await run.preview(change, **options)


@virtual
async def test_an_unknown_sink_is_named_with_the_likeliest() -> None:
    p = await (await after_five(shop(large()))).preview({}, items=1)
    with pytest.raises(KeyError, match="no sink 'leger'; did you mean 'ledger'"):
        p["leger"]


# --- Edited graphs ---


@virtual
async def test_an_edited_graph_takes_over_the_state_and_the_settings_and_does_not_replace_the_run() -> None:
    def graph(price: Callable[[Any], int]) -> sw.Graph:
        return shop(large(), sw.Map("price", price), sw.Reduce("total", lambda a, b: a + b, initial=0))

    run = await after_five(graph(lambda row: row["amount"]))
    await run.configure(minimum=60)
    edited = graph(lambda row: 2 * row["amount"])
    p = await run.preview(edited, items=3)
    assert (p["ledger"].before, p["ledger"].after) == ([160, 230], [220, 360])
    assert p["ledger"].changed == [(160, 220), (230, 360)]
    assert (p.changes, p.first_difference) == (("edited: price",), "price")
    assert repr(p["ledger"]).endswith("~ 230 → 360")
    assert (sw.runs()["shop"], run.status().state) == (run, "running")
    await edited.start(resume=True).started()  # the preview has not used it up


class Limits(sw.Config):
    least: int = sw.live(0)
    key: SecretStr = sw.live(SecretStr("the-first-key"))


@virtual
async def test_an_edited_graph_gets_the_configuration_of_the_start_and_its_own_new_defaults() -> None:
    def graph(more: int) -> sw.Graph:
        return shop(sw.Map("add", lambda row, config: config.least + more, config=Limits))

    p = await (await after_five(graph(1), Limits(least=7))).preview(graph(2), items=1)
    assert p["ledger"].changed == [(8, 9)]
    run = await after_five(shop(large()))
    p = await run.preview(shop(sw.Filter("large", sw.col("amount") >= sw.setting("minimum", 70))), items=5)
    assert ids(p["ledger"].removed) == [5, 6]
    assert "minimum: 10 → 70" in p.changes
    run = await after_five(first := shop(large()), first.config_class(minimum=60))
    p = await run.preview(shop(large()), items=2)
    assert (ids(p["ledger"].after), p.changes) == ([6], ("another graph",))


@virtual
async def test_added_and_removed_nodes_and_sinks_show_as_differences() -> None:
    run = await after_five(shop(sw.Map("copy", dict)))
    odd = sw.Filter("odd", lambda row: row["id"] % 2)
    p = await run.preview(shop(sw.Map("copy", dict), sw.Map("same", dict), odd), items=4)
    assert (ids(p["ledger"].removed), p.first_difference) == ([6, 8], "odd")
    p = await run.preview(shop(sink=sw.Count("archive")), items=4)
    assert (len(p["ledger"].removed), len(p["archive"].added)) == (4, 4)


@virtual
async def test_results_are_not_paired_by_position_if_a_version_may_drop_or_multiply_items() -> None:
    run = await after_five(shop(sw.Map("id", lambda row: row["id"])))
    p = await run.preview(shop(sw.FlatMap("id", lambda row: [0, 1] * (row["id"] % 2))), items=2)
    assert (p["ledger"].removed, p["ledger"].added) == ([5, 6], [0, 1])
    run = await after_five(shop(sw.Map("id", lambda row: row["id"]), sw.Filter("odd", lambda n: n % 2)))
    p = await run.preview(shop(sw.Map("id", lambda row: row["id"]), sw.Filter("odd", lambda n: n % 2 == 0)), items=2)
    assert (p["ledger"].removed, p["ledger"].added) == ([5], [6])


@virtual
async def test_a_fixed_parser_shows_fewer_dead_letters() -> None:
    def graph(parse: Callable[[str], float]) -> sw.Graph:
        node, texts = sw.Map("parse", parse), sw.Replay("orders", ["1.5", "2,5", "x"] * 9, every=0.1)
        return sw.Graph("shop", texts >> node >> sw.Collect("ledger"), node.error >> sw.DeadLetters("dead"))

    run = await after_five(graph(float))
    p = await run.preview(graph(lambda text: float(text.replace(",", "."))), items=6)
    assert p["ledger"].added == [2.5, 2.5]
    assert [each.item for each in p["dead"].removed] == ["2,5", "2,5"]
    assert [each.item for each in p["dead"].after] == ["x", "x"]
    assert "With the change, parse refuses 2 items instead of 4." in p.notes


@virtual
async def test_a_version_that_would_fail_is_reported_and_the_run_goes_on() -> None:
    run = await after_five(shop(sw.Map("price", lambda row: row["id"])))
    p = await run.preview(shop(sw.Map("price", lambda row: 1 // (row["id"] - 7))), items=5)
    assert (p.complete, p["ledger"].before) == (False, [5, 6, 7, 8, 9])
    assert p.ended_early.startswith("with the change the run would fail: price raised ZeroDivisionError")
    assert ("'id': 7" in p.ended_early, p.first_difference) == (True, "price")
    assert "The rows are incomplete" in p.summary
    await run.done()


@virtual
async def test_a_new_source_and_state_that_no_resume_could_keep_are_refused() -> None:
    run = await after_five(shop(sums()))
    with pytest.raises(GraphError, match="has no source 'other'"):
        await run.preview(shop(source=sw.Replay("other", [1])))
    with pytest.raises(StateError, match="cannot continue as Tumbling"):
        await run.preview(shop(sums(seconds=5)), items=1)
    p = await run.preview(shop(sw.Map("sums", dict)), items=1)
    assert any("allow_changed=True" in note for note in p.notes)


@virtual
async def test_of_an_edited_source_the_event_time_counts() -> None:
    run = await after_five(shop(sums()))
    p = await run.preview(shop(sums(), source=orders(time=lambda row: row["at"] + 100)), items=2)
    assert [[row["total"] for row in rows] for rows in (p["ledger"].before, p["ledger"].after)] == [[210], [100, 110]]
    assert p.notes[0].startswith("orders was edited, but only its time= and lag= count")


@virtual
async def test_functions_that_change_their_items_in_place_reach_neither_the_run_nor_the_other_version() -> None:
    def add(row: Any) -> Any:
        row["tags"].append("seen")
        return row

    source = sw.Replay("orders", ({"tags": []} for _ in range(20)), every=0.1)
    gathered = sw.Reduce("all", lambda rows, row: rows.append(row) or rows, initial=[])
    run = await after_five(shop(sw.Map("add", add), gathered, sw.Map("size", lambda rows: str(rows)), source=source))
    p = await run.preview({}, items=3)
    assert p["ledger"].before == p["ledger"].after == [str([{"tags": ["seen"]}] * size) for size in (6, 7, 8)]
    await run.done()
    assert run["ledger"].items[-1] == str([{"tags": ["seen"]}] * 20)


# --- Quiet, paused, hanging and ended runs ---


@virtual
async def test_a_quiet_run_answers_with_what_came() -> None:
    run = await after_five(shop(large(), source=orders(every=10)))
    p = await run.preview({"minimum": 40}, timeout=4)
    assert (p.items, p.summary) == (0, "No item was tried, because no items came in 2.0 s.")
    assert "ledger" not in repr(p)
    p = await run.preview({"minimum": 40}, timeout=20)
    assert (p["ledger"].removed, p.complete) == ([ORDERS[1]], True)
    assert p.summary.endswith("It ended early, because only these came in 10 s.")


@real
async def test_it_has_the_items_that_are_put_into_a_queue_meanwhile() -> None:
    run = shop(large(), source=sw.Queue("orders")).start()
    asking = asyncio.ensure_future(run.preview({"minimum": 40}, items=2, timeout=240))
    await until(lambda: run.core.epoch)
    for row in ORDERS[3:5]:
        await run["orders"].put(row)
    assert (await asking)["ledger"].removed == [ORDERS[3]]


@virtual
async def test_a_paused_run_says_so_and_stays_paused() -> None:
    run = await after_five(shop(large()))
    asking = asyncio.ensure_future(run.preview({"minimum": 40}))
    await asyncio.sleep(0.3)
    await run.pause()
    p = await asking
    assert (ids(p["ledger"].before), p.ended_early) == ([5, 6, 7], "the run is paused; resume it, then ask again")
    p = await run.preview({"minimum": 40})
    assert (p.complete, p["ledger"].before, run.status().state) == (False, [], "paused")
    assert p.summary == "Nothing was tried, because the run is paused; resume it, then ask again."


@virtual
async def test_a_hanging_run_names_its_call_and_can_be_repaired_afterwards() -> None:
    async def score(row: Any) -> Any:
        await asyncio.sleep(1e9 if row["id"] == 2 else 0)
        return row

    call = sw.Call("risk", score)
    run = await after_five(sw.Graph("shop", orders() >> call >> sw.Count("ledger"), call.error >> sw.Count("bad")))
    assert "barrier was still waiting for risk after 5.0 s" in (await run.preview({})).ended_early
    await asyncio.sleep(60)
    assert (await run.preview({})).ended_early == run.execution.hangs()[0].sentence
    await run.set_aside("risk")
    assert (await run.preview({}, items=3)).complete
    await run.done()
    assert (run["ledger"].count, run["bad"].count) == (999, 1)


@pytest.mark.parametrize("verb", ["stop", "drain"])
@virtual
async def test_a_run_that_ends_meanwhile_answers_with_what_came_and_then_refuses(verb: str) -> None:
    run = await after_five(shop(large()))
    asking = asyncio.ensure_future(run.preview({"minimum": 60}))
    await asyncio.sleep(0.3)
    await getattr(run, verb)()
    p = await asking
    assert ids(p["ledger"].after) == [6, 7]
    assert verb == "drain" or p.ended_early == "the run is stopped"
    with pytest.raises(IllegalMoveError, match="cannot preview"):
        await run.preview({})


@virtual
async def test_a_cancelled_preview_leaves_nothing_in_the_run() -> None:
    run = await after_five(shop(large()))
    watchers = [list(runner.watchers) for runner in run.core.runners]
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(run.preview({"minimum": 40}), 1)
    assert [list(runner.watchers) for runner in run.core.runners] == watchers
    assert (await run.configure(minimum=40)).applied


@virtual
async def test_a_preview_that_waits_for_another_barrier_says_so() -> None:
    run = await after_five(shop(large()))
    async with run.execution.changing:
        assert "still waiting for a checkpoint" in (await run.preview({})).ended_early


# --- It writes nothing ---


@virtual
async def test_it_changes_no_file_table_store_event_log_or_count(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, recwarn: pytest.WarningsRecorder
) -> None:
    def graph(check: Callable[[Any], Any]) -> sw.Graph:
        node = sw.Map("check", check)
        sinks = [
            connectors.JSONLinesFile("file", tmp_path / "out.jsonl"),
            connectors.SQLiteTable("table", tmp_path / "out.db", "orders", {"id": "INTEGER"}),
            sw.ForEach("each", called.append),
        ]
        paths = [orders() >> node, *(node >> sink for sink in sinks)]
        return sw.Graph("shop", *paths, supervise={"check": sw.Supervision(policy="skip")})

    def traces() -> Any:
        status = run.status()
        files = {path.name: path.read_bytes() for path in tmp_path.rglob("*") if path.name.startswith("out.")}
        with closing(sqlite3.connect(tmp_path / "state.db")) as store:
            tables = [name for (name,) in store.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
            rows = [store.execute(f"SELECT count(*) FROM {name}").fetchall() for name in tables]
        return files, rows, status.events, status.losses, status.config, status.checkpoint.last_id, len(run.history)

    called: list[Any] = []
    caplog.set_level(logging.DEBUG, "streamweave_lab")
    options = {"store": tmp_path / "state.db", "checkpoint_every": None, "record": False}
    run = await after_five(graph(lambda row: {"id": row["id"]}), **options)
    await run.checkpoint()
    before = traces()
    caplog.clear()
    p = await run.preview(graph(lambda row: {"id": 1 // (row["id"] % 2)}), items=10)
    assert [len(p[name].after) for name in ("file", "table", "each")] == [5, 5, 5]
    assert (caplog.messages, list(recwarn)) == ([], [])
    assert traces()[1:] == before[1:]
    assert sorted(traces()[0]) == sorted(before[0])
    await run.done()
    assert ids(called) == ids([*map(json.loads, (tmp_path / "out.jsonl").read_text().splitlines())]) == ids(ORDERS)
    with closing(sqlite3.connect(tmp_path / "out.db")) as table:
        assert table.execute("SELECT count(*), sum(id) FROM orders").fetchone() == (1000, sum(range(1000)))
    assert [(sum(node.items_in.values()), node.errors) for node in run.status().nodes[1:]] == [(1000, 0)] * 4


# --- Calls ---


def with_call(calls: list[Any]) -> sw.Graph:
    async def score(row: Any) -> Any:
        calls.append((row["id"], asyncio.get_running_loop()))
        return row

    step, source, archive = large(), orders(), sw.Collect("archive")
    call = sw.Call("risk", score)
    return sw.Graph(
        "shop", source >> step >> call >> sw.Map("copy", dict) >> sw.Collect("ledger"), call >> archive, step >> archive
    )


@virtual
async def test_it_stops_before_a_call_and_shows_what_the_call_would_get() -> None:
    calls: list[Any] = []
    run = await after_five(with_call(calls))
    p = await run.preview({"minimum": 70}, items=5)
    assert (ids(p["risk"].removed), p["risk"].stopped_before, p.first_difference) == ([5, 6], None, "large")
    assert (p["ledger"].stopped_before, p["ledger"].before) == ("risk", [])
    assert p["ledger"].summary == "ledger: not reached, because the preview stops before risk"
    assert p["archive"].summary.startswith("archive, without what comes through risk: 5 → 3 rows (2 removed)")
    assert p.notes[0] == "The preview stops before risk, which makes calls; calls=True allows them."
    assert (await run.preview({}, items=1)).summary == "On the next 1 item: no difference as far as the preview goes."
    assert len(calls) == len(set(calls))


@virtual
async def test_a_call_that_only_the_edited_graph_has_removes_no_rows() -> None:
    run = await after_five(shop())
    p = await run.preview(shop(sw.Call("risk", print)), items=2)
    assert (p["ledger"].stopped_before, p["ledger"].differs, ids(p["risk"].after)) == ("risk", False, [5, 6])


@virtual
async def test_allowed_calls_are_made_for_each_version_on_the_loop_of_the_run() -> None:
    calls: list[Any] = []
    run = await after_five(with_call(calls))
    p = await run.preview({"minimum": 70}, items=5, calls=True)
    assert (ids(p["ledger"].after), "risk" in list(p)) == ([7, 8, 9], False)
    assert [calls.count((n, asyncio.get_running_loop())) for n in (4, 5, 7)] == [1, 2, 3]
    assert p.notes[0] == "The calls of risk were really made, once more for each version."


@virtual
async def test_it_stops_before_a_step_that_commits_even_if_calls_are_allowed() -> None:
    class Audit(sw.Step[Any, Any], sw.Committing):
        def on_item(self, item: Any) -> None:
            seen.append(item["id"])
            self.emit(self.out, item)

    seen: list[int] = []
    p = await (await after_five(shop(Audit("audit")))).preview({}, items=2, calls=True)
    assert "The preview stops before audit, which commits outside the run." in p.notes
    assert (ids(p["audit"].after), len(seen)) == ([5, 6], len(set(seen)))


# --- Limits ---


@virtual
async def test_a_function_that_never_returns_is_named_and_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    def endless(row: Any) -> Any:
        began.set()
        while True:
            pass

    began = threading.Event()
    monkeypatch.setattr(preview, "_GRACE_SECONDS", 0)
    is_done_within = preview._is_done_within

    async def until_stuck(outcome: Any, seconds: float) -> bool:
        return await is_done_within(outcome, seconds) if seconds == inf else not began.wait(120)

    monkeypatch.setattr(preview, "_is_done_within", until_stuck)
    run = await after_five(shop(sw.Map("price", dict)))
    p = await run.preview(shop(sw.Map("price", endless)), items=2)
    assert not p.complete
    assert "time limit" in p.ended_early
    assert "while price was at work with the change" in p.ended_early
    wait_until(lambda: not any(each.name == "streamweave preview" for each in threading.enumerate()))
    await run.done()


@virtual
async def test_the_time_limit_is_real_also_on_a_virtual_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preview, "_LEAST_SECONDS", 0.05)
    release = threading.Event()
    run = await after_five(shop(sw.Map("price", dict)))
    p = await run.preview(shop(sw.Map("price", lambda _: release.wait(120))), items=1, timeout=0.15)
    release.set()
    assert "time limit" in p.ended_early


@virtual
async def test_when_time_is_short_both_versions_end_at_the_same_item(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(preview, "_SHARE_FOR_ITEMS", 0)
    p = await (await after_five(shop(large(), sums()))).preview({"minimum": 60}, items=10)
    assert [(each.before["total"], each.after["total"]) for each in p["ledger"].changed] == [(150, 100)]
    assert (p.items, p.complete) == (1, True)
    assert p.ended_early.startswith("time was short after 1 item")


@virtual
async def test_state_above_the_limit_is_not_copied(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(copying, "MOST_STATE_BYTES", 100)
    p = await (await after_five(shop(large(), sums()))).preview({})
    assert (p.items, p.complete) == (0, False)
    assert "most of it in sums, and the memory limit of a preview is 100 B" in p.ended_early


@virtual
async def test_items_and_rows_end_at_their_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(copying, "MOST_ITEM_BYTES", 5000)
    run = await after_five(shop())
    p = await run.preview({})
    assert 0 < p.items < 50
    assert "reached the memory limit" in p.ended_early
    p = await run.preview(shop(sw.FlatMap("many", lambda row: [str(n) for n in range(10**5)])), items=3)
    assert not p.complete
    assert p.ended_early.startswith("with the change its rows have reached the memory limit")


@virtual
async def test_state_that_grows_in_a_version_ends_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def graph(size: int) -> sw.Graph:
        return shop(sw.Reduce("all", lambda text, _: text + "x" * size, initial=""), sw.Map("size", len))

    monkeypatch.setattr(copying, "MOST_STATE_BYTES", 100_000)
    monkeypatch.setattr(trial, "_MEASURE_SECONDS", -1)
    p = await (await after_five(graph(1))).preview(graph(150_000), items=10)
    assert p.ended_early.startswith("with the change its state has outgrown the memory limit")
    assert p.items < 10


@virtual
async def test_a_snapshot_that_fails_ends_the_preview_and_not_the_run() -> None:
    class Odd(sw.Step[Any, Any]):
        fails = False

        def on_item(self, item: Any) -> None:
            self.emit(self.out, item)

        def snapshot(self) -> int:
            return 1 // (not Odd.fails)

        def restore(self, state: int) -> None:
            pass

    run = await after_five(shop(Odd("odd")))
    Odd.fails = True
    p = await run.preview({})
    Odd.fails = False
    assert p.summary.startswith("Nothing was tried, because the snapshot() of odd failed with ZeroDivisionError")
    await run.done()


# --- Sources ---


@virtual
async def test_a_source_that_commits_is_no_reason_to_stop() -> None:
    class Acknowledging(sw.Replay[Any], sw.Committing):
        pass

    p = await (await after_five(shop(source=Acknowledging("orders", ORDERS, every=0.1)))).preview({}, items=2)
    assert (ids(p["ledger"].after), p["ledger"].stopped_before) == ([5, 6], None)


@pytest.mark.parametrize("kind", ["csv", "parquet"])
@counted
async def test_a_file_that_is_read_in_columns_gives_rows(kind: str, tmp_path: Path) -> None:
    import pandas as pd

    table = pd.DataFrame({"at": map(float, range(50_000)), "amount": [n * 10 % 100 for n in range(50_000)]})
    getattr(table, f"to_{kind}")(path := tmp_path / f"orders.{kind}", index=False)
    source = (connectors.CSV if kind == "csv" else connectors.Parquet)("orders", path, time="at")
    run = shop(large(), sums(), source=source).start()
    p = await run.preview({"minimum": 80}, items=100)
    changed = [(each.before["total"], each.after["total"]) for each in p["ledger"].changed]
    assert (p.items, changed[1:9]) == (100, [(450, 170)] * 8)
    await run.done()
    assert [row["total"] for row in run["ledger"].items] == [450] * 5000


@counted
async def test_a_column_of_texts_is_converted_for_an_edit_that_needs_numbers(tmp_path: Path) -> None:
    (tmp_path / "orders.csv").write_text("id,amount\n" + "1,20\n2,5\n" * 10_000)

    def graph(*steps: Any) -> sw.Graph:
        return shop(*steps, source=connectors.CSV("orders", tmp_path / "orders.csv"))

    p = await graph().start().preview(graph(large()), items=2)
    assert sorted(row["amount"] for row in p["ledger"].before) == ["20", "5"]
    assert p["ledger"].after == [{"id": "1", "amount": 20}]
    p = await graph(large()).start().preview(graph(sw.Filter("large", sw.col("amount") != "x")), items=2)
    assert p.notes[0].startswith("orders may give its column 'amount' another type")


@real
async def test_what_a_source_cannot_read_reaches_its_error_port_once(tmp_path: Path) -> None:
    (path := tmp_path / "orders.jsonl").touch()
    source = connectors.JSONLines("orders", path, time="at", follow=True)
    run = sw.Graph("shop", source >> sw.Collect("ledger"), source.error >> sw.Collect("bad")).start()
    asking = asyncio.ensure_future(run.preview({}, items=3, timeout=240))
    await until(lambda: run.core.epoch)
    path.write_text('broken\n{"at": null}\n{"at": 2}\n')
    p = await asking
    assert [each.item for each in p["bad"].after] == ["broken", {"at": None}]
    assert (p["ledger"].after, p.differs) == ([{"at": 2}], False)


@virtual
async def test_an_idle_source_holds_no_window_open_until_it_wakes() -> None:
    async def silent() -> AsyncIterator[Any]:
        await asyncio.sleep(2)
        yield {"at": 1.0, "amount": 1}
        yield {"at": 21.0, "amount": 1}
        await asyncio.sleep(1.3)
        yield {"at": 22.0, "amount": 1}
        await asyncio.sleep(1e6)

    window, other = sums(), sw.Replay("other", silent(), time="at", idle_after=1.5)
    paths = orders() >> window >> sw.Collect("ledger"), other >> window, window.late >> sw.Collect("late")
    run = await after_five(sw.Graph("shop", *paths))
    p = await run.preview({}, items=40)
    assert p["late"].after == run["late"].items == [{"at": 1.0, "amount": 1}]


# --- What is shown ---


def all_texts(p: Any) -> str:
    return repr(p) + p._repr_html_() + json.dumps(asdict(p))


@virtual
async def test_the_secrets_of_both_versions_stay_hidden() -> None:
    def sign(row: Any, config: Limits) -> Any:
        if row["id"] == 7 and "second" in config.key.get_secret_value():
            raise ValueError(f"refused {config.key.get_secret_value()}")
        return {"id": row["id"], "url": f"/pay/{config.key.get_secret_value()}"}

    run = await after_five(shop(sw.Map("sign", sign, config=Limits)), Limits())
    p = await run.preview({"key": "the-second-key"}, items=4)
    assert p["ledger"].after[0]["url"] == "/pay/the-second-key"
    assert ("/pay/" in all_texts(p), "refused" in all_texts(p)) == (True, True)
    assert "-key" not in all_texts(p)


@virtual
async def test_rows_are_shown_as_redact_shows_them() -> None:
    run = await after_five(sw.Graph("shop", orders() >> large() >> sw.Count("ledger"), redact=lambda *_: "hidden"))
    p = await run.preview({"minimum": 70}, items=3)
    assert ids(p["ledger"].removed) == [5, 6]
    assert ("hidden" in all_texts(p), "amount" in all_texts(p)) == (True, False)


@virtual
async def test_a_cell_shows_the_difference_with_the_text_of_users_as_text() -> None:
    def graph(tag: str) -> sw.Graph:
        return shop(sw.Map("tag", lambda row: {"id": row["id"], "<i>": tag}), sink=sw.Count("ledger"))

    p = await (await after_five(graph("<b>old"))).preview(graph("<script>"), items=60, timeout=20)
    html = p._repr_html_()
    assert html.count("<del>&lt;b&gt;old</del> <ins>&lt;script&gt;</ins>") == 5
    assert "<th>&lt;i&gt;</th>" in html
    assert "… and 55 more" in html
    assert (len(p["ledger"].changed), len(p["ledger"].rows["changed_to"].first)) == (60, 50)
