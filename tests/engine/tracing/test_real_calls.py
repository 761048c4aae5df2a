"""A trace says how many real calls it will make, and makes them in the batches of a run."""

import asyncio
import re
from dataclasses import dataclass
from functools import reduce
from operator import rshift
from random import Random

import pytest

import streamweave_lab as sw


def job(*nodes):
    return sw.Graph("g", reduce(rshift, nodes) >> sw.Collect("out"))


def noting(batches, **options):
    return sw.Call("ask", lambda batch: batches.append(batch) or batch, **options)


def rows(n=20, **options):
    return sw.Replay("rows", range(n), **options)


def test_each_trace_tells_before_its_first_call(capsys):
    told = []
    graph = job(rows(), sw.Call("ask", lambda batch: told.append(capsys.readouterr().err) or batch, batch=64))
    for _ in range(2):
        trace = graph.trace(items=50)
    assert told == ["trace of 'g': ask will make 1 real call for 20 items.\n"] * 2
    assert "really called its function 1 time." in str(trace)
    job(rows()).trace()
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(
    ("before", "options", "said", "calls"),
    [
        ([rows(500)], {}, "make 7 real calls for 50 items.", 7),
        ([rows(0)], {}, "make 0 real calls", 0),
        ([rows(), sw.Filter("odd", lambda n: n % 2)], {}, "at most 3 real calls for at most 20 items.", 2),
        ([rows(), sw.Call("first", list, batch=3)], {}, "ask will make at most 3 real calls", 3),
        ([rows()], {"attempts": 5}, "If calls fail, it makes up to 15 in all.", 3),
        ([rows()], {"split": True}, "up to 37 in all.", 3),
        ([rows(every=1)], {}, "or up to 20 calls if wait=", 20),
        (
            [rows(), sw.Map("row", lambda n: {"n": n}), sw.MapBatches("same", lambda table: table, format="arrow")],
            {},
            "at most 3 real calls for at most 20 items.",
            3,
        ),
        ([rows(), sw.FlatMap("parts", lambda n: [n] * 4)], {}, "depends on what parts sends.", 10),
    ],
)
def test_the_number_is_exact_a_bound_or_said_to_be_unknown(before, options, said, calls, capsys):
    job(*before, noting(batches := [], batch=8, **options)).trace(items=50)
    assert said in capsys.readouterr().err
    assert len(batches) == calls


def test_the_rows_of_a_file_and_given_inputs_are_counted(tmp_path, capsys):
    (tmp_path / "x.csv").write_text("x\n" + "1\n" * 20)
    graph = job(sw.connectors.CSV("rows", tmp_path / "x.csv"), noting(batches := [], batch=64))
    graph.trace()
    graph.trace(inputs={"rows": [1, 2]})
    assert re.findall(r"make 1 real call for (\d+) items\.", capsys.readouterr().err) == ["20", "2"]
    assert [*map(len, batches)] == [20, 2]


def test_the_trace_of_a_run_has_its_tuned_batches(capsys):
    async def main():
        run = job(rows(), sw.Call("ask", list, batch=2)).start()
        await run.tune("ask", batch=10)
        await run.done()
        return run.trace()

    assert "2 times" in str(asyncio.run(main()))
    assert "2 real calls" in capsys.readouterr().err


@pytest.mark.parametrize("pace", [{}, {"every": 1}])
def test_batches_and_late_items_are_those_of_a_run(pace):
    times = [n + Random(n).randrange(9) for n in range(60)]

    def graph(batches):
        async def ask(batch):
            return batches.append(batch) or batch

        window = sw.Window("w", sw.count(), sw.Tumbling("5s"))
        path = sw.Replay("rows", times, time=float, **pace) >> sw.Call("ask", ask, batch=16, wait=4.5) >> window
        return sw.Graph("g", path >> sw.Collect("out"), window.late >> sw.Collect("late"))

    trace, run = graph(ours := []).trace(), graph(theirs := []).run_to_end(shards=None)
    assert ours == theirs
    assert trace.results == {name: run[name].items for name in ("out", "late")}


def test_a_batch_fills_from_several_small_edges_and_each_result_has_its_own_item():
    call = sw.Call("ask", lambda batch: [(n, len(batch)) for n in batch], batch=8)
    edges = [(sw.Replay(name, range(n, n + 10)) >> call).capacity(2) for name, n in (("a", 0), ("b", 10))]
    trace = sw.Graph("g", *edges, call >> sw.Collect("out")).trace()
    assert [size for _, size in trace.results["out"]] == [8] * 16 + [4] * 4
    assert all([*trace.why(result).items] == [result[0]] for result in trace.results["out"])


@pytest.mark.parametrize("seed", range(12))
def test_no_trace_makes_more_calls_than_it_has_said(seed, capsys):
    dice, calls = Random(seed), []
    options = {"batch": dice.choice((1, 4, 64)), "split": seed % 2 == 0, "attempts": dice.choice((1, 2))}
    call = sw.Call("ask", lambda _: calls.append(1) or 1 / 0, errors=ArithmeticError, delay=1e-6, **options)
    source = rows(dice.randrange(1, 12), **dice.choice(({}, {"every": 0.02})))
    steps = dice.sample([sw.Map("m", abs), sw.Filter("f", bool), sw.Delay("d", 1), sw.Call("c", list, batch=3)], 2)
    ends = call >> sw.Count("out"), call.error >> sw.Count("bad")
    sw.Graph("g", *(source >> step >> call for step in steps), *ends).trace(items=9)
    told = re.search("ask will.*", capsys.readouterr().err)[0]
    assert 0 < len(calls) <= int(re.findall(r"(\d+) (?:real call|calls|in all)", told)[-1])


def test_a_batch_is_halved_until_its_bad_item_is_alone():
    call = sw.Call("ask", lambda batch: [8 // n for n in batch], batch=8, split=True)
    trace = job(rows(8), call).extended(call.error >> sw.Collect("bad")).trace()
    assert trace.results["out"] == [8 // n for n in range(1, 8)]
    assert [each.item for each in trace.results["bad"]] == [0]


def test_a_rate_by_cost_cuts_batches_and_refuses_items(capsys):
    call = noting(batches := [], batch=8, rate=sw.Rate("10/50ms", cost=float))
    trace = job(sw.Replay("rows", [4, 4, 11, 4]), call).extended(call.error >> sw.Collect("bad")).trace()
    assert (batches, [each.item for each in trace.results["bad"]]) == ([[4, 4], [4]], [11])
    assert "a rate cuts its batches short" in capsys.readouterr().err


def test_a_long_wait_is_told(capsys, monkeypatch):
    monkeypatch.setattr("streamweave_lab.engine.tracing.calls.sleep_until", lambda *_: asyncio.sleep(0))
    job(rows(1), sw.Call("ask", lambda n: 1 / n, attempts=2, delay="1h")).trace()
    assert "ask waits" in capsys.readouterr().err


@pytest.mark.parametrize(("kind", "text"), [("CSV", "x\n1\n2\n"), ("JSONLines", '{"x":1}\n{"x":2}\n')])
def test_counting_calls_no_code_of_the_user(kind, text, tmp_path, capsys):
    @dataclass
    class Row:
        x: int

        def __post_init__(self):
            made.append(self.x)

    made = []
    (tmp_path / "x").write_text(text)
    job(getattr(sw.connectors, kind)("rows", tmp_path / "x", types=Row), sw.Call("ask", str)).trace(items=5)
    assert made == [1, 2]
    assert "at most 5 real calls" in capsys.readouterr().err
