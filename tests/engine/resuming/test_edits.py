"""A resume accepts that nodes without state come and go, and reports a first value that the saved state overrides."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from itertools import count

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.errors import StateError

pytestmark = pytest.mark.filterwarnings("ignore:.*run '.*:RuntimeWarning")


@pytest.fixture
def store(tmp_path):
    return sw.FolderStore(tmp_path / "state")


def chain(end, *steps):
    path = sw.Replay("rows", range(end), time=float)
    for step in (*steps, sw.Collect("out")):
        path = path >> step
    return sw.Graph("edited", path)


def go_on(graph, store):
    return graph.run_to_end(store=store, resume=True, at_end="suspend")


class Passing(sw.Step):
    def on_item(self, item):
        self.emit(self.out, item)


class Gathering(Passing):
    def opened(self):
        self.seen = []

    def on_item(self, item):
        self.seen.append(item)


class CountingMap(sw.Map):
    def snapshot(self):
        return 1

    def restore(self, state):
        pass


class Pickled(CountingMap):
    pickled_state = True


@pytest.mark.parametrize(
    "step",
    [sw.Filter("new", lambda _: True), sw.Map("new", int), sw.FlatMap("new", lambda n: [n]), Passing("new")],
    ids=repr,
)
def test_a_node_without_state_comes_and_goes_without_an_option(store, step):
    go_on(chain(2), store)
    for graph in (chain(4, step), chain(6)):
        assert sw.rehearse(graph, store=store).ready
        run = go_on(graph, store)
    assert (run["out"].items, run.status().losses) == ([*range(6)], ())


def test_a_node_that_only_holds_items_comes_freely_and_goes_if_it_has_none(store):
    go_on(chain(2), store)
    chain(4, sw.Delay("wait", 1)).run_to_end(store=store, resume=True)
    assert go_on(chain(6), store)["out"].items == [*range(6)]


@pytest.mark.parametrize(
    "step",
    [
        sw.Reduce("new", max, initial=0),
        sw.Take("new", 9),
        Gathering("new"),
        CountingMap("new", int),
        Pickled("new", int),
    ],
    ids=repr,
)
def test_a_node_with_state_needs_the_option_to_come_and_to_go(store, step):
    go_on(chain(2), store)
    for graph, change in [(chain(4, step), "new: new"), (chain(6), "gone: new")]:
        assert not sw.rehearse(graph, store=store).ready
        with pytest.raises(StateError, match=f"{change}; pass allow_changed=True"):
            go_on(graph, store)
        graph.run_to_end(store=store, resume=True, at_end="suspend", allow_changed=True)


def test_a_new_sink_needs_the_option_unless_it_gets_only_refused_or_late_items(store):
    def graph(end, port=None):
        invert = sw.Map("invert", lambda n: 1 / (n - 2))
        more = [invert.outputs[port] >> sw.Map("text", str) >> sw.Count("more")] if port else []
        return sw.Graph("edited", sw.Replay("rows", range(end)) >> invert >> sw.Collect("out"), *more)

    go_on(graph(2), store)
    with pytest.raises(StateError, match="pass allow_changed=True"):
        go_on(graph(4, "out"), store)
    assert go_on(graph(4, "error"), store)["more"].count == 1


# --- First values ---


@dataclass
class Level:
    weight: float


def keyed(initial, version=1):
    class Keyed(sw.KeyedStep):
        state_version = version
        recent = sw.PerKey(initial)

        def on_item(self, item):
            self.recent = self.recent

        def migrate(self, state, version):
            return state

    return Keyed("node", key=bool)


def own(limit=3, length=3, slots=3, *, restores=True):
    class Own(Passing):
        most = limit

        def opened(self):
            self.recent, self.slots = deque(maxlen=length), [0] * slots
            self.number = next(NUMBERS)

        def snapshot(self):
            return self.most, self.recent, self.slots, self.number

        def restore(self, state):
            if restores:
                self.most, self.recent, self.slots, self.number = state
            else:
                self.recent.extend(state[1])

    return Own("node")


NUMBERS = count()


def windows(initial):
    return sw.Window("node", {"n": sw.count(), "top": sw.fold(initial, max)}, sw.Tumbling("100s"))


def ignored(run):
    return [each.message for each in run.events if each.event == "node.edit_ignored"]


@pytest.mark.parametrize(
    ("make", "old", "new", "name", "lasts"),
    [
        (keyed, deque(maxlen=3), deque(maxlen=10), "recent", True),
        (keyed, 0, 1, "recent", False),
        (keyed, {"a": [0], "b": {1, 2}}, {"a": [0, 0], "b": {1, 2}}, "recent", False),
        (keyed, np.zeros(3), np.zeros(4), "recent", False),
        (keyed, Level(0.5), Level(0.9), "recent", False),
        (lambda n: sw.Reduce("node", max, initial=n), 0, 50, "initial=", False),
        (windows, 0, 50, "the aggregate 'top'", False),
        (own, 3, 4, "self.most", False),
        (lambda n: own(length=n), 3, 10, "self.recent", True),
        (lambda n: own(slots=n), 3, 10, "self.slots", False),
    ],
)
def test_an_edited_first_value_is_reported_with_its_name_and_remedy(store, make, old, new, name, lasts):
    go_on(chain(2, make(old)), store)
    assert not ignored(go_on(chain(3, make(old)), store))
    with pytest.warns(RuntimeWarning, match="has another first value"):
        (message,) = [each for each in ignored(go_on(chain(4, make(new)), store)) if "self.number" not in each]
    assert message.startswith(f"node: {name} has")
    assert "start without resume=" in message
    assert bool(ignored(go_on(chain(5, make(new)), store))) == lasts


def test_a_rehearsal_reports_the_edit_and_is_ready(store):
    go_on(chain(2, keyed(0)), store)
    report = sw.rehearse(chain(4, keyed(1)), store=store)
    assert report.ready
    assert "recent has another first value" in report.problems[0]


@pytest.mark.parametrize(
    ("end", "old", "new"),
    [
        (2, own(3, 3, restores=False), own(4, 10, restores=False)),
        (2, keyed(deque(maxlen=3)), keyed(deque(maxlen=10), version=2)),
        (0, keyed(0), keyed(1)),
    ],
    ids=["the edit takes effect", "the state is migrated", "there is no state"],
)
def test_nothing_is_reported_if_no_old_value_wins(store, end, old, new):
    go_on(chain(end, old), store)
    assert not ignored(go_on(chain(4, new), store))
