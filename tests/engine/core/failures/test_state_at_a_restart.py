"""A restart costs a built-in node only the refused item. A user's node goes back, and its losses are counted."""

import asyncio

import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.engine.holders import HOLDERS, KEYED, Buckets, number_of, rows

GROUP = sw.Supervision(policy="restart_group", group="both", backoff=0.01)
FORGOTTEN = ("data.items_forgotten", "warning")
RESTART = sw.Supervision(policy="restart", backoff=0.01)


def refusing(*bad):
    def number(result):
        if number_of(result) in bad:
            raise ValueError("bad")
        return number_of(result)

    return number


def finished(path, supervise, checkpoint_at=1.25):
    async def main():
        run = sw.Graph("g", path, supervise=supervise).start(store=sw.SqliteStore(":memory:"), checkpoint_every=None)
        await asyncio.sleep(checkpoint_at)
        assert (await run.checkpoint()).committed
        await asyncio.wait_for(run.done(), 1000)
        return run

    return run_virtual(main())


def paced():
    return sw.Replay("rows", rows(100), time="at", every=0.1)


def losses(run):
    return {loss.cause: loss.items for loss in run.status().losses}


def warnings_of(run):
    return [event.message for event in run.events if (event.event, event.level) == FORGOTTEN]


@pytest.mark.parametrize("kind", KEYED)
def test_a_built_in_node_that_fails_loses_only_the_refused_items(kind):
    run = finished(paced() >> KEYED[kind](refusing(50, 75)) >> sw.Collect("out"), {"holder": RESTART})
    assert sorted(map(number_of, run["out"].items)) == [n for n in range(100) if n not in (50, 75)]
    assert (losses(run), warnings_of(run), run.status().node("holder").restarts) == ({"refused": 2}, [], 2)


@pytest.mark.parametrize("bad", [22, 82])
@pytest.mark.parametrize("kind", HOLDERS)
def test_a_built_in_node_that_its_group_restarts_while_it_sends_loses_nothing(kind, bad):
    path = paced() >> HOLDERS[kind]() >> sw.Map("picky", refusing(bad))
    run = finished(path.capacity(2) >> sw.Collect("out"), {"holder": GROUP, "picky": GROUP})
    assert sorted(run["out"].items) == [n for n in range(100) if n != bad]
    assert losses(run) == {"refused": 1}


def test_a_users_node_sends_its_last_results_before_its_group_restarts_it():
    path = paced() >> Buckets("holder", key="n") >> sw.Map("picky", refusing(82))
    run = finished(path.capacity(2) >> sw.Collect("out"), {"holder": GROUP, "picky": GROUP})
    assert sorted(run["out"].items) == [n for n in range(100) if n != 82]


@pytest.mark.parametrize("bad", [3, 50])
def test_the_items_that_wait_for_their_turn_in_a_keyed_step_do_not_go_back(bad):
    class Ordered(sw.KeyedStep):
        in_order = True

        def on_item(self, row):
            self.emit(self.out, refusing(bad)(row))

    source = sw.Replay("rows", rows(100), time="at", lag=15, every=0.1)
    run = finished(source >> Ordered("step", key="n") >> sw.Collect("out"), {"step": RESTART})
    assert run["out"].items == [n for n in range(100) if n != bad]
    assert sum(losses(run).values()) == 1


@pytest.mark.parametrize("is_ordered", [False, True])
def test_a_node_that_holds_no_items_says_how_many_its_state_has_forgotten(is_ordered):
    class Counting(sw.KeyedStep):
        in_order = is_ordered
        count = sw.PerKey(0)

        def on_item(self, row):
            refusing(50)(row)
            self.count += 1
            self.emit(self.out, self.count)

    run = finished(paced() >> Counting("step", key=bool) >> sw.Collect("out"), {"step": RESTART})
    (warning,) = warnings_of(run)
    assert f"from its last checkpoint: it has forgotten {99 - run['out'].items[-1]} items" in warning
    assert losses(run) == {"refused": 1, "forgotten": 0}


class Tens(sw.Step):
    """Sends its rows when it has ten."""

    def __init__(self, name, *bad):
        super().__init__(name)
        self.number = refusing(*bad)

    def opened(self):
        self.restore([])

    def on_item(self, row):
        self.restore([*self.numbers, self.number(row)])
        if self.holds == 10:
            self.finished()

    def finished(self):
        self.send("out", self.numbers)
        self.restore([])

    def snapshot(self):
        return self.numbers

    def restore(self, state):
        self.numbers, self.holds = state, len(state)


@pytest.mark.parametrize("bad", [(16,), (52,), (53,), (58,), (52, 55), (16, 70)])
def test_the_items_that_a_users_node_loses_by_going_back_are_counted(bad):
    run = finished(paced() >> Tens("tens", *bad) >> sw.Collect("out"), {"tens": RESTART})
    missing = set(range(100)) - set(run["out"].items)
    assert sum(losses(run).values()) == len(missing) > len(bad)
    (warning,) = warnings_of(run)
    assert "Tens.restart_from(kept) and return self.snapshot()" in warning


def test_a_node_that_follows_the_advice_loses_only_the_refused_item():
    class Staying(Tens):
        def restart_from(self, kept):
            return self.snapshot()

    run = finished(paced() >> Staying("tens", 55) >> sw.Collect("out"), {"tens": RESTART})
    assert run["out"].items == [n for n in range(100) if n != 55]
    assert (losses(run), warnings_of(run)) == ({"refused": 1}, [])


def test_a_node_that_has_had_no_item_since_its_checkpoint_forgets_nothing():
    run = finished(paced() >> Tens("tens", 13) >> sw.Collect("out"), {"tens": RESTART})
    assert run["out"].items == [n for n in range(100) if n != 13]
    assert (losses(run), warnings_of(run)) == ({"refused": 1}, [])


def test_a_timer_that_fails_leaves_the_later_ones_of_a_node_that_is_not_closed():
    class Timed(sw.Step):
        def on_item(self, row):
            if row["n"] < 2:
                self.wake_at(2 + row["n"])

        def woken(self, now):
            self.emit(self.out, 1 // (round(now) - 2))

    assert finished(paced() >> Timed("timed") >> sw.Collect("out"), {"timed": RESTART})["out"].items == [1]
