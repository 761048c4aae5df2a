"""Call keeps order, event times and its rate, whatever its service does."""

import asyncio
import socket
import threading
import time
from collections import Counter
from datetime import timedelta
from email.message import Message
from random import Random
from urllib.error import HTTPError

import httpx
import numpy as np
import pandas as pd
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import CallTimeoutError, GraphError, RunFailedError
from streamweave_lab.helpers.durations import parse_rate, rate_text
from streamweave_lab.testing import check_logic
from streamweave_lab.testing.loop import run_virtual
from tests.operators.calls.services import Service, busy, ended, job, most_within


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("seed", range(30))
def test_items_keep_their_order_and_windows_through_failures_checkpoints_and_resumes(seed, tmp_path):
    dice = Random(seed)
    service = Service(
        lambda: dice.expovariate(20),
        lambda _, attempt: attempt < 3 and dice.random() < 0.1 and busy(retry_after=dice.choice([None, 0.5, 20])),
    )
    options = {
        "concurrency": dice.choice([1, 3, 16]),
        "batch": dice.choice([None, 1, 7]),
        "rate": dice.choice([None, 20]),
    }
    call = sw.Call("call", service.ask, attempts=3, delay=dice.choice([0.1, 10]), **options)
    times = [n + dice.random() * 3 for n in range(200)]
    window = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    rows = sw.Replay("rows", times, time=float, lag=3)
    graph = sw.Graph("job", rows >> call >> sw.Collect("out"), call >> window >> sw.Collect("counts"))

    async def main():
        for _ in range(4):  # not a wait: it restarts the run at random moments
            run = graph.start(store=tmp_path / "state.db", resume=True)
            await asyncio.sleep(0.1 + dice.random() * 3)
            if run.status().state != "running":
                return run
            if dice.random() < 0.5:
                await run.checkpoint()
                await run.stop()
            else:
                await run.suspend()
                assert not run.status().losses
        run = graph.start(store=tmp_path / "state.db", resume=True)
        await run.done()
        return run

    run = run_virtual(main())
    assert run["out"].items == times
    assert [(each.start, each.value) for each in run["counts"].items] == sorted(
        Counter(t // 10 * 10 for t in times).items()
    )


def test_one_attempt_passes_the_checks_for_nodes():
    check_logic(sw.Call("call", lambda batch: [n + 1 for n in batch], batch=4), [1, 2, 3])


def test_calls_go_on_while_the_first_item_waits_for_another_attempt():
    service = Service(fails=lambda n, attempt: n == 50 and attempt < 3 and busy())
    run = ended(job(service.ask, range(300), attempts=3, concurrency=4))
    assert run["out"].items == [*range(300)]
    assert service.arguments[-2:] == [50, 50]
    assert service.times[-1] - service.times[-2] == pytest.approx(2.01)
    assert service.most_at_once == 4
    assert run.status().node("call").failed_attempts == 2
    assert "2 attempts failed" in str(run.status())


def test_an_item_leaves_by_error_after_its_last_attempt_or_at_once_for_another_error():
    service = Service(fails=lambda n, _: {1: OSError(), 2: KeyError()}.get(n))
    run = ended(job(service.ask, range(4), attempts=3, errors=OSError))
    assert [(each.item, type(each.error)) for each in run["bad"].items] == [(1, OSError), (2, KeyError)]
    assert Counter(service.arguments) == {0: 1, 1: 3, 2: 1, 3: 1}


@pytest.mark.parametrize("batch", [None, 8])
def test_a_corrected_graph_continues_at_the_item_that_failed(batch):
    def graph(f):
        return sw.Graph("job", sw.Replay("rows", range(99)) >> sw.Call("call", f, batch=batch) >> sw.Collect("out"))

    async def main():
        with pytest.raises(RunFailedError, match="any item of its batch" if batch else "on item 40"):
            await graph(Service(fails=lambda n, _: 40 in np.ravel(n) and busy()).ask).start().done()
        run = graph(corrected.ask).start(resume=True)
        await run.done()
        return run["out"].items

    corrected = Service()
    assert run_virtual(main()) == [*range(99)]
    assert np.ravel(corrected.arguments[0])[0] == 40


# --- The rate ---


@pytest.mark.parametrize(("rate", "calls", "seconds"), [("200/s", 200, 1), ("300/min", 300, 60), ("7/10s", 7, 10)])
def test_the_rate_counts_every_attempt_and_is_nearly_reached(rate, calls, seconds):
    service = Service(0.05, lambda n, attempt: n % 10 == 0 and attempt == 1 and busy())
    run = ended(job(service.ask, range(1000), rate=rate, concurrency=16, attempts=2))
    assert run["out"].items == [*range(1000)]
    assert len(service.times) == 1100
    assert most_within(service.times, seconds) <= calls
    assert 800 / (service.times[1000] - service.times[200]) > 0.95 * calls / seconds


def test_a_low_rate_is_named_as_the_limit_gets_no_advice_and_does_not_delay_a_drain():
    async def main():
        run = job(Service().ask, range(10_000), rate="30/min", concurrency=64).start()
        await asyncio.sleep(3)
        for _ in range(100):
            await asyncio.sleep(0.7)
            assert run.status().bottleneck == "call is the bottleneck: its rate of 30/min is the limit"
            assert not run.advice()
        return await run.drain()

    drained = run_virtual(main())
    assert drained.complete
    assert drained.seconds < 5


@pytest.mark.parametrize(("seconds", "every", "why"), [(1, None, "its 2 slots are in use"), (0.01, 1, None)])
def test_a_rate_that_is_not_reached_is_not_blamed(seconds, every, why):
    async def main():
        run = job(Service(seconds).ask, range(1000), every=every, rate="5/s", concurrency=2).start()
        await asyncio.sleep(10)
        for _ in range(20):
            await asyncio.sleep(0.13)
            assert run.status().bottleneck_why == why
        await run.stop()

    run_virtual(main())


def test_a_rate_is_added_changed_and_removed_during_a_run_and_a_pause_saves_no_calls_up():
    async def calls_in(seconds):
        before = len(service.times)
        await asyncio.sleep(seconds)
        return len(service.times) - before

    async def main():
        run = job(service.ask, range(10_000), concurrency=4).start()
        await asyncio.sleep(1)
        for rate, wanted in [("1/h", 1), ("120/min", 20), (None, 400), ("10/s", 98)]:
            await run.tune("call", rate=rate)
            assert await calls_in(10) == pytest.approx(wanted, abs=1, rel=0.05)
        assert "300/min" in str(await run.tune("call", rate="fast"))
        await run.pause()
        assert await calls_in(10) == 0
        await run.resume()
        assert await calls_in(1) == 10
        await run.stop()

    service = Service(0.1)
    run_virtual(main())


@pytest.mark.parametrize("is_in_code", [True, False])
def test_run_to_end_keeps_the_rate_by_the_real_clock_for_all_shards_together(is_in_code, tmp_path):
    async def ask(n):
        times.append(time.monotonic())
        return n

    times = []
    (config := tmp_path / "job.toml").write_text('[tune.call]\nrate = "100/s"')
    call = sw.Call("call", ask, concurrency=8, rate="100/s" if is_in_code else None)
    spread = sw.Replay("rows", range(40)) >> sw.Deduplicate("once", key=int, within=float("inf"))
    run = sw.Graph("job", spread >> call >> sw.Collect("out")).run_to_end(None if is_in_code else config, shards=4)
    assert sorted(run["out"].items) == [*range(40)]
    assert times[-1] - times[0] > 0.3  # a slow machine only adds to this


@pytest.mark.parametrize("text", ["200/s", "300/min", "100/min", "7/h", "1000/day"])
def test_a_rate_is_shown_as_it_is_written(text):
    assert rate_text(parse_rate(text)) == text


def refusals():
    headers = Message()
    headers["Retry-After"] = "7"
    yield HTTPError("", 429, "", headers, None)
    yield httpx.HTTPStatusError("", request=None, response=httpx.Response(429, headers={"retry-after": "7"}))
    yield busy(headers={"retry-after": "Wed, 21 Oct 2015 07:28:07 GMT", "date": "Wed, 21 Oct 2015 07:28:00 GMT"})
    yield from (busy(retry_after=each) for each in (7, "7", timedelta(seconds=7)))
    wrapped = RuntimeError()
    wrapped.__cause__ = busy(retry_after=7)
    yield wrapped


@pytest.mark.parametrize("attempts", [1, 2])
@pytest.mark.parametrize("error", [*refusals()])
def test_no_call_begins_until_retry_after(error, attempts):
    service = Service(0, lambda n, attempt: n == 3 and attempt == 1 and error)
    ended(job(service.ask, range(9), attempts=attempts, max_delay=2))
    assert service.times[4] - service.times[3] == pytest.approx(7)


@pytest.mark.parametrize("nonsense", [None, "soon", -1, float("nan"), float("inf"), object()])
def test_a_retry_after_that_is_no_time_leaves_the_usual_delay(nonsense):
    service = Service(0, lambda _, attempt: attempt == 1 and busy(retry_after=nonsense, headers=nonsense))
    ended(job(service.ask, [1], attempts=2))
    assert service.times[1] - service.times[0] == pytest.approx(1)


@pytest.mark.parametrize("items", [31, 500])
@pytest.mark.parametrize("how", ["checkpoint", "suspend", "edit"])
def test_a_long_retry_after_holds_up_no_checkpoint_suspend_or_edit(how, items, tmp_path):
    service = Service(fails=lambda n, attempt: n == 30 and attempt == 1 and busy(retry_after=3600))
    graph = job(service.ask, range(items), attempts=2, concurrency=2)
    store = None if how == "edit" else tmp_path / "state.db"

    async def main():
        run = graph.start(store=store)
        await asyncio.sleep(10)
        assert "Retry-After" in run.status().node("call").limited_by
        assert "waiting for another attempt = 1 item: [30]" in repr(await run.state_of("call"))
        async with asyncio.timeout(25):
            if store:
                await getattr(run, how)()
                await run.stop()
            run = graph.start(store=store, resume=True)
            await run.done()
        return run

    run = run_virtual(main())
    assert run["out"].items == [*range(items)]
    assert service.attempts["29"] == 1


# --- Batches ---


@pytest.mark.parametrize("options", [{}, {"concurrency": 4}, {"rate": "10/min"}])
@pytest.mark.parametrize("seconds", [0.01, 0.8, 5])
def test_a_table_fills_every_batch_but_the_last(options, seconds):
    service = Service(seconds)
    assert ended(job(service.ask, range(1000), batch=64, **options))["out"].items == [*range(1000)]
    assert [*map(len, service.arguments)] == [64] * 15 + [40]


def test_a_batch_that_is_not_full_leaves_after_a_short_wait():
    service = Service()
    ended(job(service.ask, range(3), every=10, batch=64))
    assert service.arguments == [[0], [1], [2]]


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        ([1], "1 result"),
        ([1] * 9, "9 results"),
        (None, "None"),
        ("ab", "a str"),
        (pd.DataFrame(np.eye(2)), "a DataFrame"),
    ],
)
def test_a_wrong_number_of_results_fails_the_batch_without_another_attempt(answer, words):
    run = ended(job(lambda _: answer, [5, 6], batch=2, attempts=3))
    assert [each.item for each in run["bad"].items] == [5, 6]
    assert f"call got a batch of 2 items and returned {words}; return a list" in str(run["bad"].items[0].error)
    assert run.status().node("call").failed_attempts == 1


# --- Threads ---


def test_a_plain_function_runs_in_as_many_threads_as_the_concurrency_which_end_with_the_run():
    together, threads = threading.Barrier(4, timeout=60), set()

    def meet(_):
        together.wait()
        threads.add(threading.current_thread())

    job(meet, range(12), concurrency=4).run_to_end()
    assert len(threads) == 4
    for thread in threads:
        thread.join(60)
        assert not thread.is_alive()


def test_the_coroutine_of_a_lambda_is_awaited_and_cancelled_at_its_timeout():
    run = ended(job(lambda n: asyncio.sleep(n, n), [1, 999, 2], timeout=60, attempts=2))
    assert run["out"].items == [1, 2]
    assert [type(each.error) for each in run["bad"].items] == [CallTimeoutError]


def test_a_thread_that_hangs_is_abandoned():
    release = threading.Event()
    run = job(release.wait, [600, 601], timeout=0.01).run_to_end()
    release.set()
    assert [type(each.error) for each in run["bad"].items] == [CallTimeoutError] * 2


@pytest.mark.parametrize("error", [StopIteration, SystemExit])
def test_any_error_of_a_thread_is_that_of_its_item(error):
    def fail(_):
        raise error

    assert len(job(fail, [1]).run_to_end()["bad"].items) == 1


@pytest.mark.parametrize(
    "option",
    [
        *({"rate": each} for each in ("fast", "5", "0/s", "5/0s", "5/month", "nan/s", True, -1)),
        {"batch": 0},
        {"attempts": 0},
    ],
)
def test_a_bad_argument_is_named(option):
    with pytest.raises(GraphError, match=rf"Call\('call'\): {next(iter(option))}"):
        sw.Call("call", str, **option)


@pytest.mark.parametrize("batch", [None, 4])
def test_a_trace_really_calls_the_function_at_its_rate(batch):
    service = Service(0, lambda n, _: 2 in np.ravel(n) and busy())
    rows = [1, 4, 5, 6, 2, 7, 8, 9, 3] if batch else [1, 2, 3]  # 1, 2 and 3 are in different calls

    async def in_a_notebook():
        return job(lambda n: service.ask(n), rows, batch=batch, rate="100/s", attempts=2, delay=0.001).trace()

    began = time.monotonic()
    trace = asyncio.run(in_a_notebook())
    assert "reached the sink out" in str(trace.follow(3))
    assert "call refused it" in str(trace.follow(2))
    assert "really called" in str(trace)
    assert len(service.times) == 4
    assert service.times[-1] - began >= 0.03


@pytest.mark.parametrize("kind", [sw.Call, sw.Retry])
def test_advice_that_makes_a_service_refuse_attempts_is_judged_worse(kind):
    service = Service(0.2, lambda *_: service.at_once > 12 and dice.random() < 0.3 and busy())
    dice = Random(1)
    call = kind("call", service.ask, attempts=20, concurrency=6)

    async def main():
        run = sw.Graph("job", sw.Replay("rows", range(50_000)) >> call >> sw.Count("out")).start()
        await asyncio.sleep(10)
        [advice] = run.advice()
        assert advice.tuning == {"call": {"concurrency": 24}}
        effect = await run.try_advice(advice)
        await run.stop()
        return effect

    assert run_virtual(main()).verdict == "worse"


def test_a_trace_limits_the_time_of_real_calls_unless_it_is_given_a_number_of_items(monkeypatch):
    monkeypatch.setattr("streamweave_lab.engine.tracing.running._CALLING_SECONDS", 0.01)
    called = []
    graph = job(called.append, range(10), rate="100/s")
    assert "give items=" in str(graph.trace())
    assert len(called) <= 2
    graph.trace(items=10)
    assert called[-10:] == [*range(10)]


@pytest.mark.parametrize(("kind", "most_seconds"), [(int, 5), (lambda n: iter([n]), 25)])
def test_a_suspend_saves_a_burst_that_waits_for_the_rate_if_it_can_and_repeats_no_call(kind, most_seconds, tmp_path):
    service = Service(0.5)
    burst = sw.Replay("rows", [100, 0], every=60) >> sw.FlatMap("burst", lambda n: map(kind, range(n)))
    graph = sw.Graph("job", burst >> sw.Call("call", service.ask, rate="5/s", concurrency=8) >> sw.Count("out"))

    async def main():
        run = graph.start(store=tmp_path / "state.db")
        await asyncio.sleep(2)
        await asyncio.wait_for(run.suspend(), most_seconds)
        run = graph.start(store=tmp_path / "state.db", resume=True)
        await run.done()
        return run["out"].count

    assert run_virtual(main()) == len(service.times) == 100


def test_a_drain_is_quick_after_the_rate_was_lowered_far():
    async def main():
        run = job(Service(0.05).ask, range(10**5), concurrency=16).start()
        await asyncio.sleep(3)
        await run.tune("call", rate="300/min")
        await asyncio.sleep(3)
        assert run.status().bottleneck_why == "its rate of 300/min is the limit"
        return await run.drain()

    assert run_virtual(main()).seconds < 8


def test_without_a_rate_the_bursts_after_retry_after_use_up_the_attempts_of_no_item():
    def limit(*_):
        second = int(asyncio.get_running_loop().time())
        taken[second] += 1
        return taken[second] > 5 and busy(retry_after=1)

    taken, dice = Counter(), Random(1)
    service = Service(lambda: dice.uniform(0.01, 0.02), limit)
    assert ended(job(service.ask, range(300), concurrency=16, attempts=5))["out"].items == [*range(300)]


def test_run_to_end_does_not_skip_the_backoff_of_a_function_that_uses_a_socket():
    async def ask(_):
        ours, theirs = socket.socketpair()
        with theirs:
            _, writer = await asyncio.open_connection(sock=ours)
            writer.close()
            await writer.wait_closed()
        began = time.monotonic()
        await asyncio.sleep(0.05)
        return time.monotonic() - began

    assert job(ask, [1]).run_to_end()["out"].items[0] > 0.04
