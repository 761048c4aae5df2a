"""A Rate limits by cost and across nodes."""

import asyncio
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.cluster.plan.spread import plan_spread
from streamweave_lab.errors import GraphError
from streamweave_lab.testing.loop import run_virtual
from tests.operators.calls.services import Service, ended, job, most_within


def spending(*services):
    """Return the highest cost within any minute, and the mean cost of a minute."""
    calls = sorted(
        (time, sum(argument) if isinstance(argument, list) else argument)
        for each in services
        for time, argument in zip(each.times, each.arguments, strict=True)
    )
    most = max(sum(cost for time, cost in calls if start <= time < start + 60) for start, _ in calls)
    return most, sum(cost for _, cost in calls[:-1]) / (calls[-1][0] - calls[0][0]) * 60


@pytest.mark.parametrize(("largest", "batch"), [(100, None), (500, None), (100, 8), (500, 20), (500, 200)])
def test_a_limit_in_tokens_is_nearly_reached_and_never_exceeded(largest, batch):
    dice = Random(1)
    costs = [dice.randint(0, largest) for _ in range(600)]
    service = Service(lambda: dice.uniform(0, 2), lambda *_: not batch and dice.random() < 0.05 and KeyError())
    rate = ["600/min", sw.Rate("9000/min", cost=float)]
    assert ended(job(service.ask, costs, rate=rate, batch=batch, concurrency=16, attempts=9))["out"].items == costs
    most, mean = spending(service)
    assert mean > 0.95 * 9000
    assert most <= 9000


def test_the_tightest_limit_of_a_list_decides_and_is_named():
    async def main(cost):
        service = Service()
        run = job(service.ask, [cost] * 1000, rate=["120/min", "9/s", sw.Rate("1/min", cost=float)]).start()
        await asyncio.sleep(90)
        why = run.status().bottleneck_why
        assert (await run.drain()).complete
        return most_within(service.times, 60), why

    assert run_virtual(main(0.001)) == (118, "its rate of 120/min is the limit")
    assert run_virtual(main(0.02)) == (pytest.approx(49, abs=1), "its rate of 1/min is the limit")


@pytest.mark.parametrize("runs", [1, 2])
@pytest.mark.parametrize("rate", [sw.Rate("9000/min", cost=float), sw.Rate("60/min")], ids=repr)
def test_nodes_with_the_same_rate_share_it_and_take_turns(rate, runs):
    services = {10: Service(), 290: Service()}
    chains = [
        sw.Replay(f"rows{cost}", [cost] * 999) >> sw.Call(f"call{cost}", each.ask, rate=rate) >> sw.Count(f"out{cost}")
        for cost, each in services.items()
    ]

    async def main():
        started = [sw.Graph(f"job{n}", *chains[n::runs]).start() for n in range(runs)]
        await asyncio.sleep(300)
        for run in started:
            await run.stop()

    run_virtual(main())
    most, mean = spending(*services.values())
    assert mean > 0.95 * 9000
    assert most <= 9000
    assert abs(len(services[10].times) - len(services[290].times)) <= 2


def test_nodes_with_the_same_rate_run_on_the_same_shard():
    rate = sw.Rate("9/s")
    chains = (sw.Replay(f"rows{n}", [1]) >> sw.Call(f"call{n}", str, rate=rate) >> sw.Count(f"o{n}") for n in range(3))
    places = plan_spread(sw.Graph("job", *chains), 3).places
    assert len(places["call0"] | places["call1"] | places["call2"]) == 1


def test_an_item_without_a_possible_cost_is_refused_without_a_call():
    service = Service()
    rows = [{"n": n} for n in (1, 101, -1, None, "2", float("nan"), 100, 0)]
    run = ended(job(service.ask, rows, rate=sw.Rate("100/s", cost=sw.col("n"))))
    assert run["out"].items == service.arguments == [{"n": 1}, {"n": 100}, {"n": 0}]
    assert "costs 101, which is more than all of Rate('100/s'" in str(run["bad"].items[0].error)
    assert ["return a number" in str(each.error) for each in run["bad"].items[1:]] == [True] * 4


@pytest.mark.parametrize(("limit", "cost"), [("fast", None), (0, None), ("1/s", 5), ("1/s", Service().ask)])
def test_a_bad_argument_of_a_rate_is_named(limit, cost):
    with pytest.raises(GraphError, match="cost must be" if cost else "the limit must be"):
        sw.Rate(limit, cost=cost)
