"""A built-in node sends the value of that moment, whatever its class or size, or warns once."""

import hashlib
import re
import threading
from random import Random

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.operators.deep_copies import sent_copies
from streamweave_lab.operators.windows.folds.folds import Fold

pytestmark = pytest.mark.filterwarnings("ignore:.*sends results again")


class Ordinary:
    def __init__(self, extra=None):
        self.seen, self.extra = [], extra


class Slotted:
    __slots__ = ("seen",)

    def __init__(self):
        self.seen = []


def with_cycle():
    model = Ordinary()
    model.extra = model
    return model


def keyed(step):
    class Keyed(sw.KeyedStep):
        value = sw.PerKey(None)

        def on_item(self, item):
            self.value = step(self.value, item)
            self.emit(self.out, self.value)

    return Keyed("node", key=lambda _: 0)


def early(how):
    return sw.Window("node", how, sw.Tumbling(seconds=1e6), early=0.3)


NODES = {
    "Reduce": (lambda step: sw.Reduce("node", step, initial=None), lambda value: value),
    "KeyedStep": (keyed, lambda value: value),
    "Reduce of a fold": (lambda step: sw.Reduce("node", sw.fold(None, step)), lambda row: row["value"]),
    "Window": (lambda step: early(sw.fold(None, step)), lambda result: result.value),
    "Window of rows": (lambda step: early({"value": sw.fold(None, step)}), lambda row: row["value"]),
}
MODELS = {
    "ordinary": Ordinary,
    "slots": Slotted,
    "cycle": with_cycle,
    "lock and function": lambda: Ordinary([threading.Lock(), len, lambda: 0]),
    "random generators": lambda: Ordinary([Random(1), np.random.default_rng(1)]),
    "large": lambda: Ordinary([[0] * 50_000, np.zeros(500_000)]),
}


def run_of(node, count):
    """Return what a node sends, and its warnings."""
    run = sw.Graph("g", sw.Replay("n", range(count), time=float, every=1) >> node >> sw.Collect("out")).run_to_end()
    return run["out"].items, [each.message for each in run.events if each.level != "info"]


def learning(make, entries=1):
    def learn(model, item):
        model = model or make()
        model.seen += [item] * entries
        return model

    return learn


@pytest.mark.parametrize("node", NODES)
@pytest.mark.parametrize("model", MODELS)
def test_each_result_has_the_value_of_its_moment(node, model):
    make, value_of = NODES[node]
    results, warned = run_of(make(learning(MODELS[model])), 3)
    assert ([value_of(each).seen for each in results[:3]], warned) == ([[0], [0, 1], [0, 1, 2]], [])


@pytest.mark.parametrize("node", NODES)
def test_a_part_that_cannot_be_copied_warns_a_script_once(node):
    with pytest.warns(RuntimeWarning, match="node sends a value whose HASH cannot be copied.*sw.Fold"):
        _, warned = run_of(NODES[node][0](learning(lambda: Ordinary(hashlib.sha256()))), 3)
    assert len(warned) == 1


@pytest.mark.parametrize("node", NODES)
def test_a_growing_value_warns_a_script_once_and_folds_stay_exact(node):
    make, value_of = NODES[node]
    with pytest.warns(RuntimeWarning, match="node sends a value that is .* large"):
        results, warned = run_of(make(learning(Ordinary, 5000)), 25)
    assert len(warned) == 1
    if node not in ("Reduce", "KeyedStep"):
        assert [len(value_of(each).seen) for each in results[:25]] == [*range(5000, 125_001, 5000)]


def test_a_growing_list_stays_exact_but_is_not_slow_in_silence():
    with pytest.warns(RuntimeWarning, match="slows the run"):
        results, _ = run_of(sw.Reduce("node", lambda seen, n: seen.extend([n] * 5000) or seen, initial=[]), 25)
    assert [*map(len, results)] == [*range(5000, 125_001, 5000)]


def test_the_remedy_of_the_warning_works():
    results, warned = run_of(sw.Reduce("node", Fold(None, learning(Ordinary, 5000), lambda m: len(m.seen))), 25)
    assert ([row["value"] for row in results], warned) == ([*range(5000, 125_001, 5000)], [])


def test_a_large_value_that_is_sent_seldom_needs_no_warning(monkeypatch):
    class Buffers(sw.KeyedStep):
        rows = sw.PerKey([])

        def on_item(self, item):
            self.rows.append([item] * 50)
            if len(self.rows) == 150:
                self.emit(self.out, self.rows)
                self.rows.clear()

    monkeypatch.setattr(sent_copies, "_MAX_CREDIT", 10_000)
    results, warned = run_of(Buffers("node", key=lambda _: 0), 450)
    assert ([*map(len, results)], warned) == ([150] * 3, [])


@pytest.mark.parametrize("node", NODES)
def test_parts_that_cannot_change_are_shared_without_a_warning(node):
    make, value_of = NODES[node]
    constants = [re.compile("a"), re.match("a", "a"), ...]
    results, warned = run_of(make(learning(lambda: Ordinary(constants))), 3)
    assert (value_of(results[0]).extra, warned) == (constants, [])
