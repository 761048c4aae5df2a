"""What an offer says, and what happens around its trial. `tests/cures/` has the evidence on random graphs."""

from __future__ import annotations

import asyncio
import tomllib
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import ConfigError, IllegalMoveError
from streamweave_lab.runbooks.diagnose.observations import Observations
from streamweave_lab.runbooks.diagnose.ranking import judge
from streamweave_lab.status.advice import Advice, AdviceTrial, advice_in
from streamweave_lab.status.shards.combined import combine
from streamweave_lab.testing.loop import run_virtual
from tests.cures.world import Live
from tests.jupyter.slow import refusing


async def _call(row: int) -> int:
    await asyncio.sleep(0.4)
    return row


def _graph(call: Any = _call, name: str = "tax", rows: int = 100_000) -> sw.Graph:
    return sw.Graph("g", sw.Replay("rows", range(rows)) >> sw.MapAsync(name, call, concurrency=4) >> sw.Count("done"))


def with_offer(graph: sw.Graph, seconds: float = 4) -> Callable[[Callable[[Any, Advice], Awaitable[None]]], None]:
    """Call the decorated function at once, in virtual time, with a run and its only offer."""

    async def main(check: Callable[[Any, Advice], Awaitable[None]]) -> None:
        run = graph.start()
        await asyncio.sleep(seconds)
        (advice,) = run.advice()
        try:
            await check(run, advice)
        finally:
            await run.stop()

    return lambda check: run_virtual(main(check))


def test_full_slots_get_an_offer_with_its_price_and_the_lines_that_keep_it() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        assert (advice.key, advice.tuning) == ("slots:tax", {"tax": {"concurrency": 16}})
        assert advice.diagnosis == run.status().bottleneck
        assert advice.price == "four times as many calls at once"
        assert advice.code == 'MapAsync("tax", ..., concurrency=16)'
        assert 'run.tune("tax", concurrency=16)' in repr(advice)
        assert run.explain().of("advice")[0].facts["tuning"] == advice.tuning
        diagnosis = judge(Observations(now=run.status().taken_at, status=run.status()))
        assert diagnosis.as_json()["advice"][0]["tuning"] == advice.tuning
        assert advice.sentence in repr(diagnosis)


@pytest.mark.parametrize(
    ("times", "price"),
    [
        (2, "four times as many calls at once; next should then be the limit"),
        (5, "four times as many calls at once"),
        (30, "four times as many calls at once"),
    ],
)
def test_a_table_gets_four_times_the_slots_and_learns_of_a_limit_that_these_reach(times: int, price: str) -> None:
    following = sw.MapAsync("next", _call, concurrency=4 * times)
    calls = sw.Replay("rows", range(100_000)) >> sw.MapAsync("tax", _call, concurrency=4)

    @with_offer(sw.Graph("g", calls >> following >> sw.Count("done")))
    async def _(run: Any, advice: Advice) -> None:
        assert advice.price == price
        assert (await run.try_advice(advice)).verdict == ("moved" if "next" in price else "better")


def test_a_small_buffer_sizes_the_offer_by_its_growth_until_it_was_full() -> None:
    due = [number / 50 for number in range(1000)]
    rows = Live("rows", due, due, knows=70)

    @with_offer(sw.Graph("g", rows >> sw.MapAsync("tax", _call, concurrency=4) >> sw.Count("done")), seconds=10)
    async def _(run: Any, advice: Advice) -> None:
        assert run.status().node("tax").full_slots.peak_demand == pytest.approx(5, rel=0.2)
        assert advice.tuning == {"tax": {"concurrency": 16}}


def test_the_lines_for_the_file_are_toml_whatever_the_node_is_called() -> None:
    @with_offer(_graph(name="eu.tax-1"))
    async def _(_: Any, advice: Advice) -> None:
        assert tomllib.loads(advice.file) == {"tune": advice.tuning}


def test_a_status_gives_the_same_offer_as_json_and_none_if_it_is_old_stale_or_paused() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        status = run.status()
        assert advice_in(sw.Status.model_validate_json(status.model_dump_json())) == (advice,)
        for update in ({"tunable": {}}, {"stale_seconds": 3.0}, {"state": "paused"}):
            assert advice_in(status.model_copy(update=update)) == ()


def test_the_price_on_shards_has_the_calls_of_all() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        status = run.status()
        combined = combine(run.graph, dict.fromkeys(range(3), status)).model_copy(update={"tunable": status.tunable})
        (offer,) = advice_in(combined)
        assert offer.tuning == advice.tuning
        assert offer.price.endswith("up to 48 on 3 shards")


def test_slots_that_run_empty_between_waves_from_other_shards_get_an_offer_while_they_are_the_bottleneck() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        status = run.status()
        rows, tax, done = status.nodes
        lately = replace(tax.full_slots.lately, load=0.7)
        full = replace(tax.full_slots, seconds=12, lately=lately, waited=0.4, is_fed_in_waves=True)
        shard = status.model_copy(update={"nodes": (rows, tax.model_copy(update={"full_slots": full}), done)})
        both = combine(run.graph, {0: shard, 1: shard}).model_copy(update={"tunable": status.tunable})
        (offer,) = advice_in(both)
        assert offer.tuning == advice.tuning
        assert AdviceTrial(offer, both).effect.before == pytest.approx(2 * lately.rate)
        assert advice_in(both.model_copy(update={"bottleneck_node": None})) == ()


def test_trying_an_offer_measures_both_rates_and_gives_the_diagnosis_as_the_reason() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        effect = await run.try_advice(advice)
        assert (effect.verdict, effect.before, effect.after) == (
            "better",
            pytest.approx(10),
            pytest.approx(40, rel=0.15),
        )
        assert advice.diagnosis in str(run.history)
        with pytest.raises(ValueError, match="concurrency=16 already"):
            await run.try_advice(advice)


def test_a_paced_replay_gets_slots_for_its_pace_and_is_cured_while_it_catches_up() -> None:
    rows = sw.Replay("rows", range(100_000), every=0.035)

    @with_offer(sw.Graph("g", rows >> sw.MapAsync("tax", _call, concurrency=4) >> sw.Count("done")), seconds=20)
    async def _(run: Any, advice: Advice) -> None:
        assert advice.tuning == {"tax": {"concurrency": 16}}
        effect = await run.try_advice(advice)
        assert effect.verdict == "cured"
        assert "catches up" in effect.sentence


def test_a_reason_of_the_caller_is_kept_and_a_timeout_gives_no_verdict() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        with sw.acting("anna", why="sale"):
            effect = await run.try_advice(advice, timeout="1s")
        assert (effect.verdict, effect.after) == ("unknown", None)
        assert "by anna (sale)" in str(run.history)
        assert run.status().tunable["tax"]["concurrency"] == 16


def test_only_one_offer_of_a_run_that_still_runs_can_be_tried() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        with pytest.raises(TypeError, match=r"run.advice\(\)\[0\]"):
            await run.try_advice(run.advice())
        other = sw.Graph("other", sw.Replay("tax", range(9), every=1) >> sw.Count("done")).start()
        with pytest.raises(ConfigError, match="concurrency"):
            await other.try_advice(advice)
        await other.stop()
        await run.stop()
        assert run.advice() == ()
        with pytest.raises(IllegalMoveError):
            await run.try_advice(advice)


def test_a_pause_does_not_count_against_a_change() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        trying = asyncio.create_task(run.try_advice(advice))
        await asyncio.sleep(2.2)
        await run.pause()
        await asyncio.sleep(30)
        assert not trying.done()
        await run.resume()
        assert (await trying).after == pytest.approx(40, rel=0.15)


def test_a_pause_between_two_looks_does_not_count_either() -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        trial = AdviceTrial(advice, run.status())
        await run.tune(advice.tuning)
        for second in range(15):
            effect = trial.observe(run.status())
            if second == 3:
                await run.pause()
                await asyncio.sleep(30)
                await run.resume()
            await asyncio.sleep(1)
        assert effect.after == pytest.approx(40, rel=0.15)


@pytest.mark.parametrize(
    ("interruption", "words"),
    [
        (lambda run: run.rollback(), "undone"),
        (lambda run: run.tune("tax", timeout=9), "another change"),
        (lambda run: run.drain(), "came to its end"),
    ],
)
def test_a_trial_that_is_cut_short_says_so(interruption: Callable[[Any], Awaitable[Any]], words: str) -> None:
    @with_offer(_graph())
    async def _(run: Any, advice: Advice) -> None:
        trying = asyncio.create_task(run.try_advice(advice))
        await asyncio.sleep(0.2)
        await interruption(run)
        effect = await trying
        assert effect.verdict == "unknown"
        assert words in effect.sentence


def test_a_change_after_which_the_node_fails_the_run_is_worse() -> None:
    turn = asyncio.Semaphore(4)

    async def call(row: int) -> int:
        if turn.locked():
            raise ConnectionError("429")
        async with turn:
            return await _call(row)

    @with_offer(_graph(call))
    async def _(run: Any, advice: Advice) -> None:
        assert (await run.try_advice(advice)).verdict == "worse"


@pytest.mark.parametrize("seconds", [4, 4.1, 4.2, 4.3, 4.4])
def test_a_change_after_which_calls_fail_is_taken_back_and_not_offered_again(seconds: float) -> None:
    @with_offer(refusing(), seconds)
    async def _(run: Any, advice: Advice) -> None:
        effect = await run.try_advice(advice)
        assert (effect.verdict, run.status().tunable["tax"]["concurrency"]) == ("worse", 4)
        assert "taken back: tax refuses" in effect.sentence
        for _ in range(20):
            await asyncio.sleep(1)
            assert run.advice() == ()


@pytest.mark.parametrize(("policy", "is_warned"), [("escalate", True), ("skip", False)])
def test_an_offer_warns_if_one_refused_call_would_fail_the_run(policy: Any, is_warned: bool) -> None:
    path = sw.Replay("rows", range(100_000)) >> sw.MapAsync("tax", _call, concurrency=4) >> sw.Count("done")

    @with_offer(sw.Graph("g", path, supervise={"tax": policy}))
    async def _(run: Any, advice: Advice) -> None:
        assert ("the run fails: connect tax.error" in str(advice)) == is_warned
        status = run.status()
        combined = combine(run.graph, {0: status, 1: status}).model_copy(update={"tunable": status.tunable})
        assert advice_in(combined)[0].warning == advice.warning


def _disordered(times: list[float], every: float = 0.02) -> sw.Graph:
    window = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    source = sw.Replay("rows", times, time=float, every=every)
    return sw.Graph("g", source >> window >> sw.Count("done"), window.late >> sw.Count("late"))


def test_late_items_get_the_lag_of_lateness_until_it_is_in_force() -> None:
    @with_offer(_disordered([100 + n - 65 * (n % 5 == 0) for n in range(2000)]))
    async def _(run: Any, advice: Advice) -> None:
        assert advice.tuning == {"rows": {"lag": run.lateness().lag}}
        assert advice.price == "results come 1 minute later"
        effect = await run.try_advice(advice)
        assert (effect.verdict, effect.before_text, effect.after_text) == ("cured", "20 %", "0 %")
        assert run.advice() == ()


def test_the_account_of_losses_asks_for_a_greater_lag_only_while_the_present_one_is_too_small() -> None:
    times = [100 + n - {0: 65, 5: 15}.get(n % 10, 0) for n in range(2000)]
    rows = sw.Replay("rows", times, time=float, every=0.02)

    @with_offer(sw.Graph("g", rows >> sw.Window("tens", sw.count(), sw.Tumbling("10s")) >> sw.Count("done")))
    async def _(run: Any, advice: Advice) -> None:
        await run.tune("rows", lag=20)
        await asyncio.sleep(2)
        assert "raise its lag" in run.status().losses[0].advice
        assert "the last raise was not enough" in run.advice()[0].price
        await run.tune("rows", lag=90)
        await asyncio.sleep(2)
        assert "the present lag keeps" in run.status().losses[0].advice
        await run.tune("rows", lag=0)
        await asyncio.sleep(4)
        assert "raise its lag" in run.status().losses[0].advice


def test_the_offer_of_a_lag_goes_away_when_items_no_longer_come_late() -> None:
    @with_offer(_disordered([100 + n - 65 * (n % 2 == 0 and n < 60) for n in range(200)], every=0.5), seconds=30)
    async def _(run: Any, _: Advice) -> None:
        await asyncio.sleep(65)
        assert run.advice() == ()


def test_the_fixed_cost_of_the_turns_of_a_filter_is_not_named_as_the_next_limit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def costly_turn(node: Any, port: str, batch: Any) -> None:
        node.clock.move_to(node.clock.now() + 0.001)
        node.send("out", batch.items)

    monkeypatch.setattr(sw.Filter, "on_batch", costly_turn)
    rows = sw.Replay("rows", [{"n": 1}] * 1000) >> sw.Filter("valid", sw.col("n") > 0)

    @with_offer(sw.Graph("g", rows >> sw.Call("tax", _call, concurrency=4) >> sw.Count("done")))
    async def _(run: Any, _: Advice) -> None:
        assert run.status().node("valid").load > 0
        assert run.status().node("tax").full_slots.next_limit is None
