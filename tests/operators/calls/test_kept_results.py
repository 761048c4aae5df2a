"""A call that has finished is not repeated after a failure, a suspend or an edit."""

import asyncio
import os
import selectors
import signal
import subprocess
import sys
import threading
from collections import Counter
from contextlib import suppress
from itertools import count
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.runners.calls import kept_results
from streamweave_lab.errors import RunFailedError
from streamweave_lab.graph.code.definitions import fingerprint_with_globals
from streamweave_lab.testing.loop import run_virtual
from tests.operators.calls.services import Service, busy, job, told
from tests.waiting import until

pytestmark = pytest.mark.filterwarnings("ignore::RuntimeWarning")


@pytest.fixture(params=["memory", "store"])
def store(request, tmp_path):
    return tmp_path / "state.db" if request.param == "store" else None


class Shop:
    """Labels rows in place, and charges as soon as it has a request."""

    def __init__(self, fails=lambda _: None, seconds=lambda: 0.01):
        self.paid, self.fails, self.seconds = Counter(), fails, seconds

    async def label_all(self, rows):
        error = next(filter(None, map(self.fails, rows)), None)
        self.paid.update([] if error else [row["id"] for row in rows])
        await asyncio.sleep(self.seconds())
        if error:
            raise error
        for row in rows:
            row["label"] = row.get("label", "") + f"L{row['id']}"
        return rows

    async def label(self, row):
        return (await self.label_all([row]))[0]


def table(size, name="rows", first=0):
    return sw.Replay(name, range(first, first + size)) >> sw.Map(f"{name}_made", lambda n: {"id": n})


def labelled(size):
    return [{"id": n, "label": f"L{n}"} for n in range(size)]


async def until_over(run):
    with suppress(RunFailedError):
        await run.done()
    return run


def one_after_another(graphs, store):
    async def main():
        return [await until_over(graph.start(store=store, resume=n > 0)) for n, graph in enumerate(graphs)]

    return run_virtual(main())


@pytest.mark.costly
@pytest.mark.one_case_in(13)
@pytest.mark.parametrize("seed", range(50))
def test_no_row_is_paid_twice_over_random_failures_suspends_and_edits(seed, store):
    dice = Random(seed)
    shop = Shop(
        lambda _: dice.random() < 0.02 and busy(retry_after=dice.choice([None, None, 0.5, 30])),
        lambda: dice.uniform(0, 0.4),
    )
    batch, inputs = dice.choice([None, 1, 5]), dice.choice([1, 1, 2, 3])
    call = sw.Call(
        "call",
        shop.label_all if batch else shop.label,
        batch=batch,
        split=bool(batch) and dice.random() < 0.3,
        concurrency=dice.choice([1, 4, 16]),
        attempts=dice.choice([1, 2, 4]),
        delay=dice.choice([0.1, 3, 40]),
        rate=dice.choice([None, 20, sw.Rate("600/10s", cost=lambda row: row["id"] % 5)]),
    )
    flaky = sw.Map("flaky", lambda row: row if dice.random() > 0.01 else 1 / 0)
    firsts = [0, *sorted(dice.sample(range(1, 300), inputs - 1)), 300]
    tables = [table(firsts[n + 1] - firsts[n], f"rows{n}", firsts[n]) >> call for n in range(inputs)]
    graph = sw.Graph("job", *tables, call >> flaky >> sw.Collect("out"))
    options = {"store": store, "checkpoint_every": dice.choice([0.3, 10])} if store else {}

    async def main():
        run = None
        while True:  # not a wait: it restarts the run at random moments
            run = graph.start(resume=run is not None, **options)
            await asyncio.sleep(0.05 + dice.expovariate(0.3))
            # It waits for the earlier run.
            state = (await until(run.status, lambda status: status.state != "starting", seconds=3600, every=0.1)).state
            if state == "stopped":
                return run
            if state == "running" and store and dice.random() < 0.5:
                with suppress(RunFailedError):
                    assert (await run.suspend()).committed or run.failure

    rows = run_virtual(main())["out"].items
    assert sorted(rows, key=lambda row: sum(row["id"] >= first for first in firsts)) == labelled(300)
    assert shop.paid == Counter(range(300))


def test_a_resume_says_how_many_results_are_of_the_old_function(store):
    shop = Shop(lambda row: row["id"] == 5 and KeyError())

    def graph(f):
        return sw.Graph("job", table(50) >> sw.Call("call", f, attempts=2, delay=60) >> sw.Collect("out"))

    _, same, run = one_after_another([graph(shop.label), graph(shop.label), graph(Service().ask)], store)
    assert "has kept 44 results" in told(same, "call.results_kept")[0]
    assert "44 of them from the old function" in told(run, "call.old_results")[0]
    assert run["out"].items == [*labelled(5), {"id": 5}, *labelled(50)[6:]]
    assert run.status().node("call").reused_results == 44


def test_after_a_correction_upstream_only_the_changed_rows_are_called_again(store):
    shop = Shop(lambda row: row["id"] == 30 and "fixed" not in row and KeyError())

    def graph(clean):
        call = sw.Call("call", shop.label, attempts=2, delay=60)
        return sw.Graph("job", table(50) >> sw.Map("clean", clean) >> call >> sw.Collect("out"))

    corrected = graph(lambda row: row | {"fixed": True} if row["id"] % 10 == 0 else row)
    # Without a store, the item gets a second try before the run goes back.
    *_, failed, run = one_after_another([graph(lambda row: row), *[corrected] * (1 if store else 2)], store)
    assert store or "resume once more" in told(failed, "run.kept")[0]
    assert [row["id"] for row in run["out"].items if "fixed" in row] == [0, 10, 20, 30, 40]
    assert shop.paid == Counter([*range(50), 0, 10, 20, 40])


@pytest.mark.parametrize("size", [1, 200])
@pytest.mark.parametrize("corrects", ["parse", "call"])
def test_going_back_uses_the_results_that_had_left_unless_the_function_is_what_was_corrected(corrects, size, store):
    shop = Shop()

    async def scoring(row):
        return await shop.label(row) | {"score": 1}

    def graph(f=shop.label, parse=lambda row: row.pop("label") and row):
        steps = sw.Call("call", f, concurrency=8) >> sw.Map("parse", parse) >> sw.Delay("later", 1)
        return sw.Graph("job", table(size) >> steps >> sw.Map("score", lambda row: row["score"]) >> sw.Collect("out"))

    corrected = graph(scoring) if corrects == "call" else graph(parse=lambda row: {"score": row["label"]})
    _, run = one_after_another([graph(), corrected], store)
    assert run["out"].items == [1 if corrects == "call" else f"L{n}" for n in range(size)]
    assert max(shop.paid.values()) == (2 if corrects == "call" else 1)


@pytest.mark.parametrize("most_bytes", [None, 20_000])
def test_a_failure_that_keeps_no_state_still_keeps_the_results_up_to_a_size(most_bytes, store, monkeypatch):
    class Report(sw.Count):
        def finished(self):
            assert next(runs)

    if most_bytes:
        monkeypatch.setattr(kept_results, "_MOST_BYTES", most_bytes)
    shop, runs = Shop(), count()
    graph = sw.Graph("job", table(50) >> sw.Call("call", shop.label) >> Report("out"))
    failed, run = one_after_another([graph, graph], store)
    assert failed.failure
    assert run["out"].count == 50
    assert shop.paid.total() == (80 if most_bytes else 50)


MODEL = "small"


@pytest.mark.parametrize("model", ["small", "large"])
def test_going_back_for_corrected_input_uses_the_results_of_the_same_model(model, tmp_path, monkeypatch):
    async def ask(n):
        return MODEL, 6 // await service.ask(n)

    def graph(*rows):
        return sw.Graph("job", sw.Replay("rows", rows) >> sw.Call("call", ask, concurrency=3) >> sw.Collect("out"))

    service = Service()
    one_after_another([graph(1, 0, 3)], tmp_path / "state.db")
    monkeypatch.setitem(globals(), "MODEL", model)
    run = graph(1, 2, 3).run_to_end(store=tmp_path / "state.db", resume=1)
    assert run["out"].items == [(model, 6), (model, 3), (model, 2)]
    assert service.arguments[3:] == ([2] if model == "small" else [1, 2, 3])


def test_the_model_in_an_object_counts_as_a_part_of_its_function():
    class Client:
        def __init__(self, model, last):
            self.model, self.last = model, last

        def ask(self, text):
            self.last = text

    small, used, large = (fingerprint_with_globals(Client(*each).ask) for each in ("sa", "sb", "la"))
    assert small == used != large


@pytest.mark.costly
@pytest.mark.parametrize("deterministic", [True, False])
def test_ctrl_c_saves_the_results_of_a_script(deterministic, tmp_path, monkeypatch):
    def ask(n):
        asked.append(n)
        if len(asked) == 30:
            has_ended.wait(60)
        return n

    def select(self, timeout=None):
        if len(asked) == 30 and interrupts:
            signal.raise_signal(interrupts.pop())
        return real_select(self, timeout)

    asked, has_ended, interrupts = [], threading.Event(), [signal.SIGINT]
    real_select = selectors.DefaultSelector.select
    monkeypatch.setattr(selectors.DefaultSelector, "select", select)
    with pytest.raises(KeyboardInterrupt):
        job(ask, range(50)).run_to_end(store=tmp_path / "state.db", deterministic=deterministic)
    has_ended.set()
    assert job(ask, range(50)).run_to_end(store=tmp_path / "state.db", resume=True)["out"].items == [*range(50)]
    assert len(asked) == 51


def test_a_start_without_resume_calls_again():
    shop = Shop(lambda row: row["id"] == 5 and KeyError())
    graph = sw.Graph("job", table(9) >> sw.Call("call", shop.label, attempts=2) >> sw.Count("out"))
    for _ in range(2):
        one_after_another([graph], None)
    assert set(shop.paid.values()) == {2}


def test_equal_items_each_get_a_call_of_their_own(store):
    async def ask(_):
        if (number := next(numbers)) == 10:
            raise KeyError
        return number

    numbers = count()
    graph = sw.Graph("job", sw.Replay("rows", [0] * 99) >> sw.Call("call", ask, concurrency=4) >> sw.Collect("out"))
    _, run = one_after_another([graph, graph], store)
    assert sorted(run["out"].items) == [n for n in range(100) if n != 10]


class Odd:
    def __init__(self, n):
        self.n = n


def test_a_result_that_a_store_cannot_hold_is_called_again_and_counted(store):
    async def ask(n):
        await service.ask(n)
        return Odd(n) if n % 2 else n

    service = Service(fails=lambda n, attempt: n == 0 and attempt < 3 and KeyError())
    steps = sw.Call("call", ask, attempts=2) >> sw.Map("plain", lambda each: getattr(each, "n", each))
    graph = sw.Graph("job", sw.Replay("rows", range(21)) >> steps >> sw.Collect("out"))
    _, run = one_after_another([graph, graph], store)
    assert run["out"].items == [*range(21)]
    assert run.status().node("call").repeated_calls == len(service.times) - 23 == (10 if store else 0)
    assert len(told(run, "call.repeated")) == bool(store)


def test_an_edit_without_a_store_keeps_the_results_of_items_of_any_class():
    async def main():
        graph.start()
        await asyncio.sleep(1)
        return await asyncio.wait_for(until_over(graph.start(resume=True)), 1)

    async def ask(each):
        return await service.ask(each.n)

    service = Service(fails=lambda n, attempt: n == 0 and attempt == 1 and KeyError())
    graph = job(ask, [*map(Odd, range(20))], attempts=2, delay=50)
    assert run_virtual(main())["out"].items == [*range(20)]
    assert len(service.times) == 21


@pytest.mark.parametrize(("size", "delay", "inputs"), [(20, 4, 1), (20, 4, 2), (1500, 4, 1), (1500, 50, 2)])
def test_a_suspend_waits_for_no_retry(size, delay, inputs, tmp_path):
    failures = [KeyError()]
    shop = Shop(lambda row: row["id"] == 3 and failures and failures.pop())
    call = sw.Call("call", shop.label, concurrency=16, attempts=2, delay=delay)
    tables = (table(size, f"rows{n}", n * size) >> call for n in range(inputs))
    graph = sw.Graph("job", *tables, call >> sw.Count("out"))

    async def main():
        run = graph.start(store=tmp_path / "state.db")
        await asyncio.sleep(2)
        assert (await run.suspend(timeout=0.5)).committed
        return await until_over(graph.start(store=tmp_path / "state.db", resume=True))

    assert run_virtual(main())["out"].count == shop.paid.total() == size * inputs


def test_a_suspend_waits_only_for_the_slow_calls_that_are_under_way(tmp_path):
    shop = Shop(seconds=lambda: 25)
    graph = sw.Graph("job", table(40) >> sw.Call("call", shop.label, concurrency=4) >> sw.Count("out"))

    async def main():
        run = graph.start(store=tmp_path / "state.db")
        await asyncio.sleep(51)
        assert (await run.suspend()).committed
        return await until_over(graph.start(store=tmp_path / "state.db", resume=True))

    assert run_virtual(main())["out"].count == shop.paid.total() == 40


def test_checkpoints_and_a_suspend_pass_the_many_items_that_a_failed_script_has_kept(tmp_path):
    failures = [KeyError()]
    shop = Shop(lambda row: row["id"] == 3 and failures and failures.pop(), lambda: 0.5)
    graph = sw.Graph("job", table(10**5) >> sw.Call("call", shop.label, concurrency=4) >> sw.Count("out"))
    with pytest.raises(RunFailedError):
        graph.run_to_end(store=tmp_path / "state.db")

    async def main():
        run = graph.start(store=tmp_path / "state.db", resume=True)
        held = []
        for _ in range(3):
            await asyncio.sleep(3)
            assert (await asyncio.wait_for(run.checkpoint(), 2)).committed
            held.append(run.core.by_name["call"].holds)
        assert held[0] > held[-1] > 2000
        assert (await run.suspend(timeout=2)).committed

    run_virtual(main())
    assert set(shop.paid.values()) == {1}


def test_checkpoints_save_the_results_behind_a_retry_and_the_node_stays_bounded(tmp_path):
    shop = Shop(lambda row: row["id"] == 3 and KeyError())
    call = sw.Call("call", shop.label, concurrency=16, attempts=1000, backoff=1)
    graph = sw.Graph("job", table(10**6) >> call >> sw.Count("out"))

    async def main():
        run = graph.start(store=tmp_path / "state.db", checkpoint_every=2)
        await asyncio.sleep(100)
        assert run.core.by_name["call"].holds < 5000
        await run.stop()

    run_virtual(main())
    with pytest.raises(RunFailedError):  # like another process, this knows only the store
        sw.Graph("job", table(10**6) >> sw.Call("call", shop.label) >> sw.Count("out")).run_to_end(
            store=tmp_path / "state.db", resume=True
        )
    assert 1000 < len(shop.paid) == shop.paid.total() < 1100


@pytest.mark.parametrize("stops", [False, True])
def test_a_failed_run_waits_only_so_long_for_a_call_that_hangs(stops, store):
    async def ask(n):
        await asyncio.sleep(3600 * n + 0.1)
        raise KeyError

    async def main():
        call = sw.Call("call", ask, concurrency=2)
        run = sw.Graph("job", sw.Replay("rows", [0, 1]) >> call >> sw.Count("out")).start(store=store)
        await asyncio.sleep(1)
        assert "waits for the calls under way" in run.status().reasons[0]
        with suppress(RunFailedError):
            await asyncio.wait_for(run.stop() if stops else run.done(), 1 if stops else 10)
        return run

    run = run_virtual(main())
    assert isinstance(run.failure.error, KeyError)
    assert "gives up 1 call" in told(run, "call.cut_off")[0]


@pytest.mark.costly
def test_an_item_has_the_same_key_in_another_process():
    item = {"tags": set("abcdefgh")}
    code = f"from {kept_results.__name__} import key_of; print(key_of({item!r}).digest.hex())"
    printed = subprocess.check_output([sys.executable, "-c", code], env=os.environ | {"PYTHONHASHSEED": "7"}, text=True)
    assert printed.strip() == kept_results.key_of(item).digest.hex()
