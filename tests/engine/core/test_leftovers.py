"""Every run checks its account when it ends: an item that is left in a node or on an edge is counted, and warns."""

import asyncio
import warnings

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.events.event_log import observe_all
from streamweave_lab.testing.loop import run_virtual

WARNING = "run 'g': ended with 5 items dropped (5 left in node). node has ended with items"


class Hoarding(sw.Step):
    def on_item(self, item):
        self.holds += 1

    def key_for(self, port):
        return int


class Saving(Hoarding):
    def snapshot(self):
        return self.holds

    def restore(self, state):
        self.holds = state


class EmitsTooLate(sw.Step):
    def on_item(self, item):
        pass

    def closed(self):
        self.emit(self.out, "total")


class SendsTooLate(EmitsTooLate):
    def closed(self):
        self.send("out", ["total"])


def graph(kind=Hoarding, items=5, **options):
    return sw.Graph("g", sw.Replay("n", range(items), **options) >> kind("node") >> sw.Collect("out"))


def ended_by(verb, kind=Hoarding):
    async def main():
        run = graph(kind, 100, every=1).start(store=sw.SqliteStore(":memory:"))
        await asyncio.sleep(4.5)
        await getattr(run, verb)()
        await run.done()
        return run

    return run_virtual(main())


def account_of(call):
    with warnings.catch_warnings(record=True, action="always") as caught:
        losses = call().status().losses
    return [(loss.place, loss.cause, loss.items) for loss in losses], [str(each.message) for each in caught]


@pytest.mark.parametrize(
    "call",
    [graph().run_to_end, lambda: graph().run_to_end(shards=3), lambda: ended_by("drain"), lambda: ended_by("suspend")],
    ids=["end", "shards", "drain", "suspend without a snapshot"],
)
def test_a_script_is_warned_once_of_the_items_that_a_node_has_kept(call):
    losses, (warning,) = account_of(call)
    assert losses == [("node", "left", 5)]
    assert warning.startswith(WARNING)


@pytest.mark.parametrize(
    ("kind", "loss"), [(EmitsTooLate, ("node", "left", 1)), (SendsTooLate, ("node.out -> out.in", "end", 1))]
)
def test_an_item_behind_the_end_is_counted_and_warns(kind, loss):
    losses, (warning,) = account_of(graph(kind).run_to_end)
    assert losses == [loss]
    assert loss[0] in warning


def test_items_that_a_suspend_has_saved_are_not_lost():
    assert account_of(lambda: ended_by("suspend", Saving)) == ([], [])


def test_a_stop_counts_its_items_once_and_needs_no_warning():
    assert account_of(lambda: ended_by("stop")) == ([("node", "end", 5)], [])


def test_a_stop_also_counts_what_an_ended_branch_has_kept():
    async def main():
        ended = sw.Replay("n", range(5)) >> Hoarding("node") >> sw.Count("out")
        run = sw.Graph("g", ended, sw.Replay("live", range(9), every=10) >> sw.Count("count")).start()
        await asyncio.sleep(1)
        await run.stop()
        return run

    losses, (_,) = account_of(lambda: run_virtual(main()))
    assert losses == [("node", "left", 5)]


def test_a_log_gets_the_warning():
    logged = []
    end = observe_all(lambda _, event, at: logged.append((event.event, event.level)))
    try:
        ended_by("drain")
    finally:
        end()
    assert logged.count(("data.items_left", "warning")) == 1
