"""No run inherits state from an earlier one, and no resume loses state in silence."""

import gc
import heapq
from random import Random

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import RunFailedError
from streamweave_lab.operators.replay import used_iterators


class Tally:
    def __init__(self):
        self.count = 0

    def see(self):
        self.count += 1
        return self.count


class Keeps(sw.Step):
    def __init__(self, name):
        super().__init__(name)
        self.seen, self.counts, self.heap, self.nested = set(), {}, [], {"all": []}
        self.dice, self.tally, self.prices = Random(1), Tally(), {"tea": 2}

    def on_item(self, word):
        self.seen.add(word)
        self.counts[word] = self.counts.get(word, 0) + self.prices.get(word, 1)
        heapq.heappush(self.heap, word)
        self.nested["all"].append(word)
        sizes = len(self.seen), self.counts[word], len(self.heap), len(self.nested["all"])
        self.emit(self.out, (*sizes, self.dice.random(), self.tally.see()))


def graph_of(node, items=("tea", "tea", "bun")):
    return sw.Graph("g", sw.Replay("words", list(items)) >> node >> sw.Collect("out"))


def warnings_of(run):
    return [each.message for each in run.events if each.level != "info"]


@pytest.mark.parametrize("options", [{}, {"shards": 2}])
def test_each_run_begins_with_what_init_has_made(options):
    graph = graph_of(Keeps("keeps"))
    first, second, third = (graph.run_to_end(**options) for _ in range(3))
    assert first["out"].items == second["out"].items == third["out"].items
    assert first["out"].items[-1][:4] == (2, 1, 3, 3)


def test_each_run_keeps_its_own_results_and_the_drawn_node_shows_the_newest():
    class Rows(sw.Sink):
        def __init__(self, name):
            super().__init__(name)
            self.rows = []

        def on_item(self, item):
            self.rows.append(item)

    sink = Rows("rows")
    first, second = (sw.Graph("g", sw.Replay("n", items) >> sink).run_to_end() for items in ([1], [2]))
    assert (first["rows"].rows, second["rows"].rows, sink.rows) == ([1], [2], [2])


def test_a_setting_that_the_program_changes_between_two_runs_stays_changed():
    node = Keeps("keeps")
    graph_of(node).run_to_end()
    node.prices["tea"], node.seen = 10, {"a", "b"}
    assert graph_of(node).run_to_end()["out"].items[0][:2] == (3, 10)


def test_a_list_that_was_passed_in_is_shared_on_purpose(tmp_path):
    class Notes(sw.Step):
        def __init__(self, name, notes):
            super().__init__(name)
            self.notes = notes

        def on_item(self, item):
            self.notes.append(item)

    notes = []
    node = Notes("notes", notes)
    graph_of(node, "a").run_to_end()
    graph_of(node, "b").run_to_end(store=sw.FolderStore(tmp_path))
    resumed = graph_of(node, "bc").run_to_end(store=sw.FolderStore(tmp_path), resume=True)
    assert (notes, warnings_of(resumed)) == (["a", "b", "c"], [])


class Total(sw.Step):
    def opened(self):
        self.so_far, self.unit, self.waiting = 0, "cents", []

    def on_item(self, amount):
        self.so_far += amount
        self.waiting.append(self.unit)
        self.waiting.clear()
        self.emit(self.out, self.so_far)


class MayForget(Total):
    def snapshot(self):
        return None


def resumed(kind, store, items):
    graph_of(kind("node"), items[:2]).run_to_end(store=store)
    return graph_of(kind("node"), items).run_to_end(store=store, resume=True)


@pytest.mark.parametrize(
    ("kind", "items", "lost"),
    [
        (Total, [5, 5, 1], "self.so_far"),
        (Keeps, "abc", "self.seen, self.counts, self.heap, self.nested, self.dice, self.tally"),
    ],
)
def test_a_resume_names_the_attributes_that_no_snapshot_had(tmp_path, kind, items, lost):
    with pytest.warns(RuntimeWarning, match=f"node has forgotten {lost}, because {kind.__name__} had no snapshot"):
        resumed(kind, sw.FolderStore(tmp_path), items)


@pytest.mark.parametrize(("kind", "items"), [(MayForget, [5, 5, 1]), (Total, [0, 0, 1])])
def test_a_resume_is_silent_if_the_node_may_forget_or_had_nothing(tmp_path, kind, items):
    assert warnings_of(resumed(kind, sw.FolderStore(tmp_path), items)) == []


@pytest.mark.parametrize("make", [lambda: (n for n in range(1000)), lambda: iter(range(1000))])
@pytest.mark.parametrize("wrap", [iter, lambda rows: map(int, rows), lambda rows: (n for n in enumerate(rows))])
def test_a_second_replay_of_an_iterator_says_how_many_items_are_gone(make, wrap):
    rows = make()
    with pytest.raises(RunFailedError):
        sw.Graph("g", sw.Replay("rows", rows) >> sw.Map("half", lambda n: 2 / n) >> sw.Count("all")).run_to_end()
    run = sw.Graph("g", sw.Replay("rows", wrap(rows)) >> sw.Count("all")).run_to_end()
    assert warnings_of(run)[0].startswith(f"rows lacks the first {1000 - run['all'].count} items of its ")


def test_new_iterators_cause_no_warning_and_are_not_kept():
    before = len(used_iterators._USES)
    for _ in range(30):
        for rows in (iter([1, 2]), (n for n in (1, 2))):
            assert warnings_of(sw.Graph("g", sw.Replay("rows", rows) >> sw.Count("all")).run_to_end()) == []
    del rows
    gc.collect()
    used_iterators.use_of(iter([]))
    assert len(used_iterators._USES) <= before + 2
