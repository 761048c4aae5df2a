"""What a start learns from a stored state before it changes anything."""

from dataclasses import replace

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.snapshots.marks.made_with import marks_of
from streamweave_lab.engine.resuming.resume import (
    CheckpointOptions,
    check_same_graph,
    closed_early,
    make_resume,
    resume_from,
    resume_in_place,
)
from streamweave_lab.engine.resuming.stored_state import Head, StoredBlock, WholeState, decoded_snapshot
from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.definitions import Definitions
from streamweave_lab.launch.resume import find_resume
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.savepoints import RESTORED, write_savepoint
from streamweave_lab.state.store import EncodedState
from tests.engine.resuming.saved import Ledger, Live, checkpoint, snapshot, store, without_state
from tests.messages import wording

__all__ = ["store"]  # a fixture

DAMAGED = EncodedState(1, "msgpack", b"\xc1")


def drawn(step=None, sink=None, source=None):
    return sw.Graph("g", (source or sw.Replay("n", range(9))) >> (step or sw.Map("m", abs)) >> (sink or sw.Count("o")))


def planned(graph, store, resume=True, **options):
    return CheckpointOptions(store, resume=resume, find_resume=find_resume, **options).resumed(graph, None)


def planned_after_damage(graph, store):
    state = WholeState.of_one_loop(replace(store.latest("g"), passed_over=("9 is damaged",)))
    return resume_in_place(CheckpointOptions(store, resume=True), state, graph, None)


def test_the_newest_state_of_the_same_nodes_needs_no_first_checkpoint(store):
    store.write(checkpoint(without_state(drawn(), n=snapshot(position=4), m=snapshot(keeps="nothing"))))
    plan = planned(drawn(), store)
    assert (plan.id, plan.kept["n"].position, plan.origin) == (1, 4, "from checkpoint 1 of epoch 7")
    assert (plan.secured, plan.is_older, plan.gone, plan.way_back, plan.closed) == (True, False, (), None, "")
    assert not planned(drawn(), store, 1).secured
    renamed = planned(drawn(sw.Map("k", abs)), store)
    assert (renamed.secured, renamed.gone) == (False, ("m",))
    assert renamed.origin == "from checkpoint 1 of epoch 7; nodes new: k; nodes gone: m"


def test_a_state_is_older_if_a_sink_has_acted_on_a_later_commit_or_one_is_damaged(store):
    graph = drawn(sink=Ledger("o"))
    for _ in range(3):
        store.write(checkpoint(without_state(graph)))
    assert [planned(graph, store, choice).is_older for choice in (1, 2, 3, True)] == [True, True, False, False]
    assert not planned(drawn(), store, 1).is_older
    assert not planned(graph, None, store.read("g", 1)).is_older
    plan = planned_after_damage(drawn(), store)
    assert (plan.is_older, plan.damaged) == (True, ("9 is damaged",))
    assert plan.origin.endswith("; 9 is damaged")


def test_a_state_from_work_that_was_given_up_is_refused_unless_it_is_the_newest_or_allowed(store, tmp_path):
    graph = drawn(sink=sw.connectors.JSONLinesFile("o", tmp_path / "rows.jsonl"))
    store.write(checkpoint(without_state(graph), taken_at=100.0))
    note_return(store, "before", checkpoint({}, taken_at=50.0), at=150.0)
    with pytest.raises(StateError, match="given up"):
        planned(graph, store, 1)
    with pytest.raises(StateError, match="given up"):
        planned_after_damage(graph, store)
    assert planned(graph, store).id == planned(graph, store, 1, allow_changed=True).id == 1
    assert planned(graph, None, store.latest("g")).id == 1


def test_a_checkpoint_that_was_restored_from_a_savepoint_counts_as_that_savepoint(store):
    saved = checkpoint(without_state(drawn()))
    write_savepoint(store, "before", saved)
    plan = planned(drawn(), store, "before")
    assert (plan.origin, plan.way_back.name, plan.way_back.is_noted) == ("from savepoint 'before'", "before", False)
    store.write(replace(saved, reason=RESTORED))
    note_return(store, "before", saved, at=150.0)
    plan = planned(drawn(), store)
    assert (plan.origin, plan.way_back.name, plan.way_back.is_noted) == ("from savepoint 'before'", "before", True)
    assert planned(drawn(), None, store.latest("g")).way_back is None


def test_going_back_brings_the_results_of_calls_from_the_newest_checkpoint_if_it_can_be_read(store):
    graph = drawn(sw.Call("m", abs))
    for results in (["first"], ["second"]):
        store.write(checkpoint(without_state(graph, m=snapshot(results=results), o=snapshot(results=["of no call"]))))
    assert [planned(graph, store, choice).later_results for choice in (1, 2, True)] == [{"m": ["second"]}, {}, {}]
    assert planned(graph, None, store.read("g", 1)).later_results == {}
    for nodes in ({}, {"m": DAMAGED}):
        store.write(replace(checkpoint({}), nodes=nodes))
        assert planned(graph, store, 1).later_results == {}


# --- After a failure ---


def saved_failure(store, *, before=1, corrected=True, more=()):
    """Save items 2 and 5 of a run whose sink has failed on an item that had passed the node m."""
    graph = sw.Graph("g", sw.Replay("n", range(9)) >> sw.Map("m", abs) >> sw.Count("o"))
    code = Definitions(graph).fingerprints()
    failed = {"before": before, "passed": code | {"m": "old"} if corrected else code}
    at_failure = snapshot(failed=failed, code=code["o"], inputs={"m.out -> o.in": [0.0, False]})
    others = {name: snapshot() for name in more}
    store.write(checkpoint(without_state(graph, n=snapshot(position=2)) | others))
    store.write(checkpoint(without_state(graph, n=snapshot(position=5), o=at_failure) | others, reason="failure"))
    return graph


def test_a_correction_before_the_failed_node_goes_back_and_says_how_many_items_it_repeats(store):
    graph = saved_failure(store)
    plan = planned(graph, store)
    assert (plan.id, plan.kept["n"].position, plan.secured) == (1, 2, False)
    assert plan.why_back == wording("why a corrected resume goes back")
    assert plan.origin == f"from checkpoint 1 of epoch 7, because {plan.why_back}"
    assert planned(graph, store, 2).id == 2


@pytest.mark.parametrize("case", [{"corrected": False}, {"before": None}, {"before": 99}], ids=str)
def test_without_such_a_correction_or_an_earlier_checkpoint_it_continues_at_the_failure(store, case):
    plan = planned(saved_failure(store, **case), store)
    assert (plan.id, plan.why_back) == (2, "")


def test_so_it_does_if_any_source_cannot_go_back(store):
    saved_failure(store, more=("live", "other"))
    graph = sw.Graph(
        "g", sw.Replay("n", range(9)) >> sw.Map("m", abs) >> sw.Count("o"), Live("live") >> sw.Count("other")
    )
    assert planned(graph, store).id == 2


# --- Whether a state fits ---


def test_a_checkpoint_of_another_graph_is_refused_but_shards_have_names_of_their_own():
    with pytest.raises(StateError, match="is of graph 'other', not of 'g'"):
        resume_from(checkpoint(without_state(drawn()), graph="other"), drawn(), allow_changed=True)
    check_same_graph(WholeState(Head(1, {}, {}), {0: checkpoint({}, graph="g.shard-0")}), "g")


def test_a_label_replaces_the_id_in_the_origin_and_in_a_refusal():
    saved = checkpoint(without_state(drawn()), id=3)
    assert resume_from(saved, drawn(), allow_changed=False, label="the last run").origin == "from the last run"
    for label, subject in (("the last run", "the last run"), ("", "checkpoint 3")):
        with pytest.raises(StateError, match=f"^{subject} of 'g' does not fit"):
            resume_from(saved, drawn(sink=sw.Count("p")), allow_changed=False, label=label)


def test_state_that_was_made_with_another_argument_is_refused():
    def counting(fold):
        return sw.Window("m", fold, sw.Tumbling("5s"))

    saved = checkpoint(without_state(drawn(), m=snapshot({}, **marks_of(counting(sw.sum(abs))))))
    with pytest.raises(StateError, match="was made with"):
        resume_from(saved, drawn(counting(sw.count()), source=sw.Replay("n", [1], time=float)), allow_changed=True)


def test_another_class_is_named_only_for_a_node_with_state():
    saved = {"n": snapshot(kind="Range"), "m": snapshot(1, kind="Map"), "o": snapshot(5, kind="Tally")}
    origin = resume_from(checkpoint(saved), drawn(), allow_changed=False, label="it").origin
    assert origin == "from it; nodes of another kind: o, a Count that was a Tally"


def test_pickled_state_is_read_only_for_a_node_that_asks_for_it_and_a_refusal_names_the_node():
    class Pickling(sw.Step):
        pickled_state = True

    saved = replace(checkpoint({}), nodes={"m": EncodedState.of(snapshot(5).as_whole(), 3, pickled=True)})
    decoded = decoded_snapshot(saved, "m", Pickling("m"))
    assert (decoded.state, decoded.version, decoded.pickled) == (5, 3, True)
    for node in (sw.Map("m", abs), None):
        with pytest.raises(StateError, match=r"^m: "):
            decoded_snapshot(saved, "m", node)


@pytest.mark.parametrize(("reason", "remedy"), [("end", 'at_end="suspend"'), ("drain", "--on-term"), ("suspend", "")])
def test_windows_that_an_end_has_closed_are_named_with_the_remedy_for_that_end(reason, remedy):
    windows = drawn(sw.Window("m", sw.count(), sw.Tumbling("5s")), source=sw.Replay("n", [1], time=float))
    sentence = closed_early(reason, windows)
    assert (remedy in sentence, bool(sentence)) == (True, bool(remedy))
    assert closed_early(reason, drawn()) == ""


# --- The state of shards ---


def on_shards(*reasons):
    parts = {shard: checkpoint({}, reason=reason, id=shard, taken_at=shard) for shard, reason in enumerate(reasons, 1)}
    return WholeState(Head(len(parts) + 1, {}, {}), parts)


def test_a_run_has_ended_only_if_all_its_shards_have_and_never_at_a_savepoint():
    ended, going = on_shards("drain", "end"), on_shards("drain", "demand")
    assert (ended.reason, ended.is_final) == ("drain", True)
    assert (going.reason, going.is_final) == ("interval", False)
    assert not replace(ended, savepoint=ended.first).is_final


def test_a_resume_from_shards_has_their_highest_id_and_the_time_of_the_first():
    plan = make_resume(on_shards("end", "end"), drawn(), {}, "")
    assert (plan.id, plan.taken_at, plan.reason, plan.is_final) == (2, 1, "end", True)


def test_a_state_must_be_moved_if_even_one_shard_has_saved_it_or_has_run_later():
    of_one_loop = WholeState.of_one_loop(checkpoint({"n": snapshot()}, id=4))
    assert (of_one_loop.head, [*of_one_loop.parts]) == (Head(0, {"n": [0]}, {0: 4}, taken_at=100.0), [0])
    assert not of_one_loop.needs_move
    assert replace(of_one_loop, shards_ran_later=True).needs_move
    assert replace(of_one_loop, head=Head(1, {}, {})).needs_move


def test_a_head_comes_back_from_a_checkpoint_with_any_kind_of_mapping_and_knows_its_nodes():
    class Table(dict):
        pass

    blocks = [StoredBlock(1, "n.out -> o.in", 0, 3, 2, b"ab")]
    head = Head(2, {"n": [0], "n.out -> o.in": [], "o": [0, 1]}, Table({0: 5}), blocks, Table(o={"a": 9}), 50.0)
    assert Head.of(head.as_checkpoint("g")) == head
    assert head.nodes == ["n", "o"]
