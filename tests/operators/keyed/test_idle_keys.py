"""With `expire_after`, keyed nodes forget idle keys and say so."""

import math
from functools import partial
from operator import add

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError
from streamweave_lab.operators import CombineLatest
from streamweave_lab.testing import Drive, check_logic


class Visits(sw.KeyedStep):
    visits = sw.PerKey(0)

    def on_item(self, item):
        self.visits += 1
        if item == "patient":
            self.after(15)

    def on_timeout(self, now):
        self.emit(self.out, now)

    def on_key_expired(self):
        self.emit(self.out, (self.key, self.visits))


every_node = pytest.mark.parametrize(
    ("make", "port"),
    [
        (partial(sw.Reduce, "n", add, initial="", key=str), "in"),
        (partial(sw.TopK, "n", 1, len, key=str), "in"),
        (partial(sw.Latest, "n", str), "in"),
        (partial(sw.Deduplicate, "n", str, math.inf), "in"),
        (partial(sw.Enrich, "n", add, key=str, table_key=str, as_of=False), "table"),
        (partial(CombineLatest, "n", "a", "b", key=str), "a"),
        (partial(Visits, "n", key=str), "in"),
    ],
)


@every_node
def test_only_idle_keys_are_forgotten_and_all_are_reported(make, port):
    drive = Drive(make(expire_after=10)).batch(["ann", "bob"], port=port).sleep(6).batch(["ann"], port=port).sleep(4)
    saved = repr(drive.node.snapshot())
    assert ("ann" in saved, "bob" in saved, drive.node.expired_keys) == (True, False, 1)
    assert [event[0] for event in drive.sleep(100).events] == ["node.keys_expired"] * 2
    assert (drive.node.expired_keys, drive.alarms) == (2, [])


@every_node
@pytest.mark.parametrize(("before", "after", "kept"), [(10, 10, [0, 0]), (None, 10, [1, 0]), (10, None, [1, 1])])
def test_a_resume_keeps_ages_and_may_add_or_remove_the_option(make, port, before, after, kept):
    drive = Drive(make(expire_after=after)).sleep(6)
    drive.node.restore(Drive(make(expire_after=before)).batch(["ann"], port=port).node.snapshot())
    assert ["ann" in repr(drive.sleep(5).node.snapshot()) for _ in kept] == kept


@every_node
def test_the_node_checks_pass_and_zero_seconds_are_refused(make, port):
    check_logic(make(expire_after=10), "abacab", ports=[port] * 6, rounds=5)
    with pytest.raises(GraphError, match="expire_after"):
        make(expire_after=0)


def test_a_keyed_step_keeps_keys_with_timers_and_can_send_last_values():
    drive = Drive(Visits("n", key=str, expire_after=10)).batch(["ann", "patient", "ann"]).sleep(20)
    assert (drive.out["out"], drive.node.kept) == ([("ann", 2), 15, ("patient", 1)], {})


@pytest.mark.parametrize("options", [{}, {"shards": 3}])
def test_in_a_run_a_forgotten_key_starts_anew(options):
    class Twice(sw.Source):
        def poll(self, limit):
            if self.position == 2 and self.clock.now() < 100:
                return sw.Wait(100)
            self.position += 1
            return (["a"], ["b"], ["a"], sw.END)[self.position - 1]

    node = sw.Reduce("n", add, initial="", key=str, expire_after=30)
    run = sw.Graph("g", Twice("in") >> node >> sw.Collect("out")).run_to_end(**options)
    assert (sorted(run["out"].items), run["n"].expired_keys) == (["a", "a", "b"], 2)
