"""Which new and removed nodes need `allow_changed`, and where the items go that wait for removed ones."""

from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.resuming.edits.changed_nodes import bequeathed, compare_nodes
from streamweave_lab.engine.resuming.edits.next_edges import next_edges
from streamweave_lab.engine.resuming.edits.waiting_items import correction_before_failure, with_waiting_moved
from streamweave_lab.engine.resuming.stored_state import Head, WholeState
from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.state.store import EncodedState
from streamweave_lab.status.losses import Loss
from tests.engine.resuming.saved import checkpoint, snapshot, without_state


def named(edges):
    """Return the names of edges such as "ab bc"."""
    return [f"{source}.out -> {target}.in" for source, target in edges.split()]


def drawn(edges, **options):
    """Return a graph of such edges. A source or sink is a letter that only sends or receives."""
    senders, receivers = ({edge[end] for edge in edges.split()} for end in (0, 1))
    nodes = {name: sw.Map(name, abs) for name in senders & receivers}
    nodes |= {name: sw.Replay(name, [1]) for name in senders - receivers}
    nodes |= {name: sw.Count(name) for name in receivers - senders}
    return sw.Graph("g", *(nodes[source] >> nodes[target] for source, target in edges.split()), **options)


def compared(saved, graph):
    return compare_nodes(WholeState.of_one_loop(checkpoint(saved)), graph)


def counted(losses):
    return [(each.place, each.cause, each.items) for each in losses]


@pytest.mark.parametrize(
    ("removed", "needs_option", "losses"),
    [
        (snapshot(), False, []),
        (snapshot({}, keeps="nothing"), False, []),
        (snapshot({}, keeps="other"), True, []),
        (snapshot({}, keeps="results"), True, [("x", "discarded", 0)]),
        (snapshot({}, keeps="nothing", held=3), True, [("x", "discarded", 3)]),
        (snapshot(position=0), True, []),
        (snapshot(unsaved=["seen"]), True, []),
        (snapshot(losses=[["x", "late", 2]]), False, [("x", "late", 2)]),
    ],
)
def test_a_removed_node_needs_the_option_if_anything_is_discarded_with_it(removed, needs_option, losses):
    graph = drawn("ab")
    changes = compared(without_state(graph, x=removed), graph)
    assert (changes.needs_option, counted(changes.losses)) == (needs_option, losses)
    assert (changes.described, changes.removed) == (["gone: x"], {"x": removed.marks})


def test_a_removed_node_is_judged_on_each_shard_that_had_it_also_if_its_state_cannot_be_read():
    unreadable = replace(checkpoint({}), nodes={"x": EncodedState.of({}, pickled=True)})
    parts = {0: checkpoint({}), 1: unreadable, 2: checkpoint({"x": snapshot()})}
    changes = compare_nodes(WholeState(Head(3, {"a": [0], "b": [0], "x": [1, 2]}, {}), parts), drawn("ab"))
    assert counted(changes.losses) == [("x", "discarded", 0)]
    changes.check("it", allow_changed=True)
    with pytest.raises(StateError, match=r"gone: x; pass allow_changed"):
        changes.check("it", allow_changed=False)


def test_a_new_node_needs_the_option_if_it_would_have_gathered_items_that_were_not_refused():
    def needs_option(*new):
        source, step = sw.Replay("a", [1]), sw.Map("b", abs)
        graph = sw.Graph("g", source >> step >> sw.Count("c"), *(path(step) for path in new))
        return compared({name: snapshot() for name in "abc"}, graph).needs_option

    shared = sw.Count("shared")
    assert not needs_option()
    assert not needs_option(lambda step: step.error >> sw.Map("text", str) >> sw.Count("bad"))
    assert needs_option(lambda step: step >> sw.Count("good"))
    assert needs_option(lambda step: step.error >> shared, lambda step: step >> shared)
    assert needs_option(lambda _: sw.Replay("more", [1]) >> sw.Count("others"))


def test_the_losses_of_removed_nodes_go_to_the_first_node_that_continues():
    losses, graph = [Loss("x", "late", 2)], drawn("ab bc")
    kept = bequeathed(losses, {"c": snapshot(), "b": snapshot()}, graph)
    assert {name: each.marks.get("losses") for name, each in kept.items()} == {"b": [["x", "late", 2]], "c": None}
    assert bequeathed(losses, {}, graph) == {}


# --- Items that wait ---


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("ab", "ab ac sb", "ab"),
        ("ab bc ac", "ac", ""),
        ("ab", "af fb ac", "af"),
        ("ab ac cb", "ac cb", "cb"),
        ("ab sb", "sb tb ac", "tb"),
        ("ab sb", "sb ac", "sb"),
        ("ab sc", "af fc sc", "af"),
        ("ab ac", "af fc ad", "ad"),
        ("ab ac ad", "af fc ag gd", ""),
        ("ab bc sd", "af fc ag gd sd", "af"),
        ("ab sc", "sc sd", ""),
    ],
)
def test_the_items_of_an_edge_continue_on_the_edges_that_have_taken_its_place(before, after, expected):
    assert [*map(repr, next_edges("a.out -> b.in", named(before), drawn(after)))] == named(expected)


def waiting(**entries_by_edge):
    """Return the snapshot of a node with these inputs, and with these entries waiting on them."""
    unread = {named(edge)[0]: entries for edge, entries in entries_by_edge.items()}
    return snapshot(inputs=dict.fromkeys(unread, (0.0, False)), unread=unread)


def moved(saved, edges, *, allow_changed=False):
    graph = drawn(edges)
    kept = {name: each for name, each in saved.items() if name in graph.nodes}
    removed = {name: each.marks for name, each in saved.items() if name not in kept}
    snapshots, losses = with_waiting_moved(kept, removed, graph, allow_changed=allow_changed)
    unread = {edge: entries for each in snapshots.values() for edge, entries in each.marks.get("unread", {}).items()}
    return unread, counted(losses), snapshots


ONE, TWO, WATERMARK = [[1], None], [[2, 2], None], [5.0]


def test_items_and_watermarks_wait_before_a_node_that_is_put_into_their_edge():
    unread, losses, snapshots = moved({"a": snapshot(), "b": waiting(ab=[ONE, WATERMARK])}, "af fb")
    assert (unread, losses) == ({"a.out -> f.in": [ONE, WATERMARK]}, [])
    assert snapshots["f"] == snapshot(unread=unread)
    assert snapshots["a"] == snapshot()


@pytest.mark.parametrize("gone", "uvwxy")  # the order of a set depends on its names
def test_items_that_have_come_further_stay_in_front_and_another_sender_brings_no_watermarks(gone):
    saved = {"z": waiting(**{f"{gone}z": [ONE, [9.0]]}), gone: waiting(**{f"a{gone}": [TWO, WATERMARK]})}
    unread, _, snapshots = moved(saved, "az")
    assert unread == {"a.out -> z.in": [ONE, TWO, WATERMARK]}
    assert snapshots["z"].marks["inputs"] == saved["z"].marks["inputs"]


def test_items_stay_on_an_edge_that_is_still_there_and_with_their_source():
    saved = {"a": snapshot(unread={"": [TWO]}), "b": waiting(ab=[ONE])}
    assert moved(saved, "ab")[:2] == ({"": [TWO], "a.out -> b.in": [ONE]}, [])


def test_items_of_a_removed_branch_are_dropped_only_with_the_option_and_then_counted():
    saved = {"b": waiting(ab=[]), "x": waiting(ax=[TWO, WATERMARK]), "y": waiting(ay=[WATERMARK])}
    with pytest.raises(StateError, match=r"2 items on a.out -> x.in, .* allow_changed=True"):
        moved(saved, "ab")
    saved["s"] = snapshot(unread={"": [ONE]})
    assert moved(saved, "ab", allow_changed=True)[1] == [("s", "discarded", 1), ("a.out -> x.in", "discarded", 2)]


# --- Whether a correction reaches the item that failed ---


def why_back(graph, failed="c", *, edited="b", **marks):
    code = Definitions(graph).fingerprints() | dict.fromkeys(edited, "old")
    inputs = dict.fromkeys(named({"a": "", "c": "bc"}[failed]))
    at_failure = snapshot(failed={"passed": code}, code=code[failed], inputs=inputs, **marks)
    why, failure = correction_before_failure(graph, without_state(graph, **{failed: at_failure}))
    assert failure == {"passed": code}
    return why


def test_only_new_code_before_the_failed_node_cannot_reach_its_item():
    graph = drawn("ab bc cd")
    assert why_back(graph).endswith("failed in c has not passed the new code of b")
    assert [why_back(graph, edited=edited) for edited in ("", "d", "bc")] == ["", "", ""]
    assert correction_before_failure(graph, without_state(graph)) == ("", {})


def test_supervision_a_new_input_or_a_port_for_errors_lets_the_failed_node_take_the_item():
    source, before, failed = sw.Replay("a", [1]), sw.Map("b", abs), sw.Map("c", abs)
    path = source >> before >> failed >> sw.Count("d")
    assert why_back(sw.Graph("g", path, failed.error >> sw.Count("bad"))) == ""
    assert why_back(sw.Graph("g", path, before.error >> sw.Count("bad")))
    assert why_back(drawn("ab bc cd", supervise={"c": "restart"})) == ""
    assert why_back(drawn("ab bf fc cd")) == ""


def test_a_source_reads_a_bad_line_again_unless_it_has_kept_the_item():
    assert "could not read a line" in why_back(drawn("ab"), "a", edited="")
    assert why_back(drawn("ab"), "a", edited="", unread={"": [ONE]}) == ""
