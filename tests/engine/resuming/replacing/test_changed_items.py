"""A retry and a resume get an item as it was, whatever the call before has done to it; or a warning says so."""

import asyncio
import json
import threading
import warnings
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.failures.first_items import FIRST_ITEMS
from streamweave_lab.errors import RunFailedError
from streamweave_lab.testing.loop import run_virtual
from tests.engine.resuming.replacing.test_after_failure import no_earlier_runs, one_after_the_other, store  # noqa: F401 - fixtures

# ruff: noqa: F811 - the imported fixtures are arguments


def orders(count=3):
    return [{"id": n, "lines": [{"price": n}]} for n in range(count)]


def convert(order):
    order["lines"][0]["price"] *= 100
    return order["lines"][0]["price"]


def awaited(f):
    async def call(item):
        await asyncio.sleep(0)
        return f(item)

    return call


def graph_of(step, rows):
    source = sw.Replay("rows", rows)
    return sw.Graph("g", source >> step if isinstance(step, sw.Sink) else source >> step >> sw.Collect("out"))


def data_warnings(*runs):
    return [each.message for run in runs for each in run.events if each.event.startswith("data.")]


def failing_twice(change):
    calls = Counter()

    def call(item):
        result = change(item)
        calls[result] += 1
        if calls[result] < 3:
            raise OSError
        return result

    return call


RETRYING = {
    "Call": lambda f: sw.Call("f", f, attempts=3, delay=0.001),
    "async Call": lambda f: sw.Call("f", awaited(f), attempts=3, delay=0.001, concurrency=2),
    "batches": lambda f: sw.Call("f", lambda items: [*map(f, items)], attempts=3, delay=0.001, batch=1),
    "Retry": lambda f: sw.Retry("f", f, delay=0.001),
    "async Retry": lambda f: sw.Retry("f", awaited(f), delay=0.001, concurrency=2),
}


@pytest.mark.parametrize("shards", [None, 4])
@pytest.mark.parametrize("kind", RETRYING)
def test_each_attempt_gets_the_item_as_it_came(kind, shards):
    run = graph_of(RETRYING[kind](failing_twice(convert)), orders()).run_to_end(shards=shards)
    assert (sorted(run["out"].items), data_warnings(run)) == ([0, 100, 200], [])


@pytest.mark.parametrize("kind", ["Call", "Retry"])
def test_so_does_each_attempt_in_a_trace(kind):
    trace = graph_of(RETRYING[kind](failing_twice(convert)), orders()).trace()
    assert sorted(trace.results["out"]) == [0, 100, 200]


@pytest.mark.parametrize("kind", RETRYING)
def test_the_port_error_gets_the_item_as_it_came(kind):
    step = RETRYING[kind](lambda order: convert(order) // 0)
    run = sw.Graph("g", sw.Replay("rows", orders()) >> step >> sw.Collect("out"), step.error >> sw.Collect("bad"))
    assert sorted((each.item for each in run.run_to_end()["bad"].items), key=str) == orders()


@dataclass
class Line:
    price: int


class Job:
    def __init__(self):
        self.price, self.lock = 2, threading.Lock()


@pytest.mark.parametrize(
    ("item", "part_of"),
    [
        ({"price": 2}, lambda row: row),
        (("key", {"price": 2}), lambda pair: pair[1]),
        (Line(2), vars),
        (Job(), vars),
        (sw.Failure("m", {"price": 2}, ValueError()), lambda failure: failure.item),
    ],
)
def test_items_of_any_class_are_copied_without_their_locks(item, part_of):
    def change(item):
        part_of(item)["price"] *= 100
        return part_of(item)["price"]

    assert graph_of(sw.Retry("f", failing_twice(change)), [item]).run_to_end()["out"].items == [200]


@pytest.mark.parametrize("item", [Job(), threading.Lock(), {"n": 1}, (n for n in "ab")])
def test_an_item_that_has_not_changed_or_cannot_be_copied_comes_itself(item):
    run = graph_of(sw.Retry("f", failing_twice(id)), [item]).run_to_end()
    assert (run["out"].items, data_warnings(run)) == ([id(item)], [])


def test_an_item_that_is_too_large_to_copy_gets_a_warning_if_it_has_changed():
    item = {"tries": [], "text": "x" * 5_000_000}
    with pytest.warns(RuntimeWarning, match="f has changed an item in a failed attempt.*make a new item"):
        graph_of(sw.Retry("f", failing_twice(lambda row: row["tries"].append(1))), [item]).run_to_end()


def test_a_call_that_goes_on_after_its_timeout_cannot_change_the_item_of_the_next():
    waits = [5, 0]

    async def ask(order):
        if wait := waits.pop(0):
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(wait)
            await asyncio.sleep(wait)
        return convert(order)

    async def main():
        run = graph_of(sw.Call("f", ask, attempts=2, timeout=1, delay=10), orders()[2:]).start()
        await run.done()
        return run["out"].items

    assert run_virtual(main()) == [200]


@pytest.mark.parametrize("attempts", [1, 2])
def test_a_checkpoint_that_overtakes_calls_stores_their_items_as_they_came(attempts, tmp_path):
    async def slow(order):
        price = convert(order)
        await asyncio.sleep(1000 if order["id"] == 1 else 0)
        return price

    def graph(f):
        return graph_of(sw.Call("f", f, rate="6/min", concurrency=4, attempts=attempts), orders(8))

    async def main():
        run = graph(slow).start(store=tmp_path / "state.db")
        await asyncio.sleep(35)
        await run.checkpoint()
        await run.stop()
        run = graph(awaited(convert)).start(store=tmp_path / "state.db", resume=True)
        await run.done()
        return run["out"].items

    assert run_virtual(main()) == [100 * n for n in range(8)]


# --- A resume ---


class Own(sw.Step):
    def __init__(self, f):
        super().__init__("f")
        self.f = f

    def on_item(self, order):
        self.emit(self.out, self.f(order))


class Keyed(sw.KeyedStep):
    def __init__(self, f):
        super().__init__("f", key="id")
        self.f = f

    on_item = Own.on_item


STEPS = {
    "Map": lambda f: sw.Map("f", f),
    "threads": lambda f: sw.Map("f", f, workers=2, on="threads"),
    "Filter": lambda f: sw.Filter("f", f),
    "FlatMap": lambda f: sw.FlatMap("f", lambda order: [f(order)]),
    "Call": lambda f: sw.Call("f", f, concurrency=3),
    "Call with attempts": lambda f: sw.Call("f", f, concurrency=3, attempts=2, delay=0.001),
    "MapAsync": lambda f: sw.MapAsync("f", awaited(f), concurrency=3),
    "Retry": RETRYING["Retry"],
    "async Retry": RETRYING["async Retry"],
    "ForEach": lambda f: sw.ForEach("f", f),
    "Step": Own,
    "KeyedStep": Keyed,
}


def failing_at(number, change):
    return lambda order: change(order) // (order["id"] != number)


@pytest.mark.filterwarnings("ignore:.*may have changed the state")
@pytest.mark.parametrize("kind", STEPS)
def test_a_resume_gets_the_items_as_they_were(kind, store, tmp_path):
    (tmp_path / "in.jsonl").write_text("".join(json.dumps(order) + "\n" for order in orders(6)))
    prices = {}

    def note(order):
        prices[order["id"]] = convert(order)
        return 1

    def graph(f):
        path = sw.connectors.JSONLines("rows", tmp_path / "in.jsonl") >> STEPS[kind](f)
        return sw.Graph("g", path if kind == "ForEach" else path >> sw.Collect("out"))

    runs = one_after_the_other(graph(failing_at(2, note)), graph(note), store=store)
    assert prices == {n: 100 * n for n in range(6)}
    assert kind == "KeyedStep" or data_warnings(*runs) == []


@pytest.mark.parametrize("kind", ["Call", "threads"])
def test_a_call_that_goes_on_after_the_failure_cannot_change_the_item_of_the_resume(kind, monkeypatch):
    monkeypatch.setattr("streamweave_lab.engine.resuming.replacing.paid_calls.PATIENCE_SECONDS", 0.05)
    has_begun, has_failed, has_changed = threading.Event(), threading.Event(), threading.Event()

    def straggling(order):
        if order["id"] == 0:
            has_begun.wait(60)
            raise ValueError
        has_begun.set()
        has_failed.wait(60)
        convert(order)
        has_changed.set()

    async def main():
        with suppress(RunFailedError):
            await graph_of(STEPS[kind](straggling), orders(2)).start().done()
        has_failed.set()
        await asyncio.to_thread(has_changed.wait, 60)
        run = graph_of(STEPS[kind](convert), orders(2)).start(resume=True)
        await run.done()
        return run["out"].items

    assert asyncio.run(main()) == [0, 100]


def test_a_resume_that_goes_back_into_a_changed_list_warns(tmp_path):
    rows = orders()
    graphs = graph_of(Keyed(failing_at(2, convert)), rows), graph_of(Keyed(convert), rows)
    with pytest.warns(RuntimeWarning, match="rows works with the state that an earlier run .* in its items; make the"):
        one_after_the_other(*graphs, store=tmp_path / "state.db")


def test_the_last_of_the_first_items_is_copied_in_a_chain_of_quick_nodes_too():
    def graph(f):
        rows = sw.Replay("rows", range(2 * FIRST_ITEMS)) >> sw.Map("make", lambda n: {"id": n, "lines": [{"price": n}]})
        return sw.Graph("g", rows >> sw.Map("f", f) >> sw.Collect("out"))

    _, run = one_after_the_other(graph(failing_at(FIRST_ITEMS - 1, convert)), graph(convert))
    assert run["out"].items == [100 * n for n in range(2 * FIRST_ITEMS)]


def test_a_tuple_that_can_change_behind_constant_ones_comes_as_it_was_or_is_warned_of():
    def graph(f):
        rows = sw.Replay("rows", range(200)) >> sw.Map("make", lambda n: (n, orders()[2] if n == 199 else None))
        return sw.Graph("g", rows >> sw.Map("f", lambda pair: pair[1] and f(pair[1])) >> sw.Collect("out"))

    with warnings.catch_warnings(action="ignore"):
        first, second = one_after_the_other(graph(failing_at(2, convert)), graph(convert))
    assert second["out"].items[-1] == 200 or "f gets (199" in data_warnings(first)[0]


def failure_of(graph):
    async def main():
        run = graph.start()
        with pytest.raises(RunFailedError):
            await run.done()
        return run

    return asyncio.run(main())


def test_for_a_later_item_a_warning_says_that_it_is_not_known():
    graph = graph_of(sw.Map("f", failing_at(FIRST_ITEMS, convert)), orders(FIRST_ITEMS + 1))
    with pytest.warns(RuntimeWarning, match=r"f gets \{'id': 1000.* is not known.*start without resume="):
        failure_of(graph)


@pytest.mark.parametrize(
    ("step", "item"),
    [
        (sw.Map("f", lambda pair: 1 // pair[1]), lambda n: ("key", n)),
        (sw.Map("f", sw.col("n").cast(int)), lambda n: {"n": n or "x"}),
        (sw.Reduce("f", sw.sum("n")), lambda n: {"n": n or "x"}),
        (sw.Retry("f", lambda row: 1 // row["n"], delay=0.001), lambda n: {"n": n}),
        (sw.Call("f", awaited(lambda row: 1 // row["n"]), attempts=2, delay=0.001), lambda n: {"n": n}),
    ],
)
def test_no_warning_comes_for_a_later_item_that_cannot_have_changed_or_has_a_copy(step, item):
    assert data_warnings(failure_of(graph_of(step, [item(1) for _ in range(FIRST_ITEMS)] + [item(0), item(1)]))) == []
