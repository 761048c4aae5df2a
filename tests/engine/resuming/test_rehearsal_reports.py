"""What a rehearsal reports of each node, and what its shadow run does with the next items."""

from itertools import count

import pytest

import streamweave_lab as sw
from streamweave_lab.engine.core.snapshots.marks.made_with import marks_of
from streamweave_lab.engine.resuming.trials import shadow
from streamweave_lab.engine.resuming.trials.rehearsal import difference, rehearse_snapshots
from streamweave_lab.engine.resuming.trials.shadow import run_shadow
from streamweave_lab.errors import StateError
from streamweave_lab.launch.resume import rehearse
from streamweave_lab.state.savepoint_returns import note_return
from streamweave_lab.state.savepoints import write_savepoint
from tests.engine.resuming.saved import Live, checkpoint, snapshot, store, without_state
from tests.engine.summing import Summing

__all__ = ["store"]  # a fixture


def drawn(step=None, sink=None, source=None):
    source = source or sw.Replay("n", range(1, 10))
    return sw.Graph("g", source >> (step or sw.Map("m", abs)) >> (sink or sw.Count("o")))


def keeping(change, base=sw.Step, **attributes):
    """Return a node whose snapshot is `change(node, state)` of the state that it was restored from."""
    hooks = {
        "restore": lambda self, state: setattr(self, "got", state),
        "snapshot": lambda self: change(self, self.got),
    }
    return type("Keeping", (base,), hooks | attributes)("m")


def tried(graph, *saved, name="m", config=None):
    report = rehearse_snapshots(graph, [(name, each) for each in saved], config, notes=())
    return report.outcomes[name], report.problems


def test_a_source_may_have_exactly_as_many_items_as_it_had_sent():
    outcomes = [tried(drawn(), snapshot(position=position), name="n")[0] for position in (None, 9, 10)]
    assert outcomes == ["stateless", "stateless", "failed"]
    assert tried(drawn(source=sw.Replay("n", [])), snapshot(position=0), name="n")[0] == "stateless"
    assert tried(drawn(source=Live("n")), snapshot(position=10), name="n")[0] == "stateless"


def test_the_state_of_nodes_that_touch_the_outside_is_only_read():
    graph = drawn(sw.Call("m", abs), sw.ForEach("o", print), Live("n"))
    assert [tried(graph, snapshot(5), name=name) for name in "nmo"] == [("readable", ())] * 3


def test_a_node_on_several_shards_gets_its_worst_outcome_and_each_problem_once():
    def refuse(_, state):
        if state:
            raise StateError(state)
        return state

    shards = (snapshot(""), snapshot("m: too old"), snapshot("too old"), snapshot())
    assert tried(drawn(keeping(refuse)), *shards) == ("failed", ("m: too old",))


def test_a_node_that_changes_the_state_it_was_given_or_changes_it_when_configured_differs():
    class Limits(sw.Config):
        pass

    assert tried(drawn(keeping(lambda _, state: state.pop() and state)), snapshot([1, 2]))[0] == "differs"
    node = keeping(lambda _, state: state, configure=lambda self, _: self.got.clear())
    assert tried(drawn(node), snapshot([1]))[0] == "restored"
    assert tried(drawn(node), snapshot([1]), config=Limits())[0] == "differs"


@pytest.mark.parametrize(
    ("saved", "restored", "outcome"),
    [
        ({"a": [1, (5.0,)]}, lambda now: {"a": [1, (now,)]}, "restored"),
        ({"a": [1, (5.0,)]}, lambda now: {"a": [2, (now,)]}, "differs"),
        ([5.0], lambda _: [6.0], "differs"),
        ([5], lambda now: [int(now)], "differs"),
        ([5], lambda now: [now], "differs"),
        ([5.0], lambda now: [now, now], "differs"),
        ({"a": 5.0}, lambda now: {"b": now}, "differs"),
        ({"a": 1, "b": 2}, lambda _: {"b": 2, "a": 1}, "restored"),
        ("ab", lambda _: "cd", "differs"),
    ],
)
def test_only_floats_that_follow_the_clock_may_change_in_a_round_trip(saved, restored, outcome):
    assert tried(drawn(keeping(lambda node, _: restored(node.clock.now()))), snapshot(saved))[0] == outcome


def test_a_difference_is_found_behind_equal_entries():
    assert difference({"a": [1], "b": 1}, {"a": [1], "b": 1, "c": 1, "d": 1}) == "it has 'c', which is new"
    assert difference([{"a": 1}, 2], [{"a": 1}, 3]) == "it[1] has another value"


def test_another_key_function_needs_the_option_and_is_named_also_for_shards():
    def once(key):
        return sw.Deduplicate("m", key=key, within=float("inf"))

    with_old_key = snapshot(sw.testing.Drive(once(abs)).batch([1]).node.snapshot(), **marks_of(once(abs)))
    graph = drawn(once(int))
    saved = checkpoint(without_state(graph, m=with_old_key))
    refused, allowed = rehearse(graph, saved, items=1), rehearse(graph, saved, items=1, allow_changed=True)
    assert (refused.ready, refused.shadow, refused.outcomes["m"]) == (False, None, "restored")
    assert (allowed.ready, allowed.shadow.came_in) == (True, {"n": 1})
    assert ["was made with" in each for each in allowed.problems] == [True]
    assert tried(graph, with_old_key)[1] == allowed.problems


def test_a_shadow_run_follows_only_if_items_are_asked_for_and_all_nodes_are_ready():
    saved = checkpoint(without_state(drawn(), m=snapshot("no number")))
    assert rehearse(drawn(Summing("m")), saved, items=1).shadow is None
    assert rehearse(drawn(), checkpoint(without_state(drawn()))).shadow is None


def test_a_savepoint_is_rehearsed_with_its_way_back_which_may_be_closed(store, tmp_path):
    graph = drawn(sink=sw.connectors.JSONLinesFile("o", tmp_path / "rows.jsonl"))
    store.write(saved := checkpoint(without_state(graph)))
    write_savepoint(store, "before", saved)
    assert [*rehearse(graph, "before", store=store).going_back] == ["n", "o"]
    assert rehearse(graph, store=store).going_back == {}
    note_return(store, "first", checkpoint({}, taken_at=50.0), at=150.0)
    report = rehearse(graph, "before", store=store)
    assert (report.ready, ["given up" in each for each in report.problems]) == (False, [True])


# --- The shadow run ---


def shadow_of(graph, items=5, **saved):
    return run_shadow(graph, saved, items, None)


class Polled(sw.Source):
    """Gives the answers of a function, which takes the limit."""

    def __init__(self, answer):
        super().__init__("n")
        self.answer = answer

    def poll(self, limit):
        return self.answer(limit)

    def seek(self, position):
        pass


def test_copies_continue_from_their_state_and_a_sink_shows_its_first_three_items():
    done = shadow_of(drawn(Summing("m")), n=snapshot(position=2), m=snapshot(100), o=snapshot(7))
    assert (done.came_in, done.would_come_out, done.first) == ({"n": 5}, {"o": 5}, {"o": ("103", "107", "112")})
    assert (done.refused, done.late, done.not_run, done.failed) == ({}, {}, {}, None)
    one_by_one = shadow_of(drawn(source=Polled(lambda _: [1])))
    assert (one_by_one.would_come_out, one_by_one.first) == ({"o": 5}, {"o": ("1", "1", "1")})


def test_refused_and_late_items_are_counted_and_windows_stay_open():
    step, source = sw.Map("m", lambda n: 1 / n), sw.Replay("n", [0, 0, 11, 1, 12, 13], time=float)
    window = sw.Window("w", sw.count(), sw.Tumbling("5s"))
    done = shadow_of(sw.Graph("g", source >> step >> window >> sw.Count("o"), step.error >> sw.Count("bad")))
    assert (done.refused, done.late, done.would_come_out) == ({"m": 2}, {"w": 1}, {"o": 0, "bad": 2})


def test_the_items_of_a_list_stay_as_they_are():
    rows = [{"n": 1}]
    shadow_of(drawn(sw.Map("m", dict.popitem), source=sw.Replay("n", rows)))
    assert rows == [{"n": 1}]


@pytest.mark.parametrize("nothing", [[], sw.Wait(1)], ids=["empty", "wait"])
def test_a_source_is_given_up_after_too_many_empty_polls_in_a_row(nothing, monkeypatch):
    def came_in(empty_polls):
        polls = count(1)
        source = Polled(lambda _: nothing if next(polls) % (empty_polls + 1) else [1])
        return shadow_of(drawn(source=source)).came_in["n"]

    monkeypatch.setattr(shadow, "_MAX_EMPTY_POLLS", 3)
    assert (came_in(2), came_in(3)) == (5, 0)


@pytest.mark.parametrize("items", [1, 5], ids=["has enough", "has ended"])
def test_the_clock_stops_when_the_last_source_is_done(items):
    class Ticking(sw.Step):
        def opened(self):
            self.wake_at(10.5)

        def on_item(self, item):
            pass

        def woken(self, now):
            self.emit(self.out, now)

    answers = iter([sw.Wait(1), sw.Wait(1), [1], sw.END])
    step = Ticking("m")
    slow, quick, live = Polled(lambda _: next(answers)), sw.Replay("quick", [1]), Live("live")
    done = shadow_of(sw.Graph("g", slow >> step >> sw.Count("o"), quick >> step, live >> step), items)
    assert (done.came_in, done.would_come_out) == ({"n": 1, "quick": 1, "live": 0}, {"o": 0})


def test_nodes_that_are_left_out_keep_their_ports_and_get_no_state():
    class Ticks(sw.AsyncSource):
        def seek(self, position):
            pass

    class Forgetting(Polled):
        def seek(self, position):
            if position != 0:
                raise NotImplementedError("that is too long ago")

    class Sorting(sw.Step):
        odd: sw.Out[int]

        async def work(self, item):
            raise AssertionError

        awaits, state_version = True, 2

    step, sink = Sorting("m"), sw.ForEach("o", Sorting.work)
    graph = sw.Graph("g", Ticks("t") >> step >> sink, Forgetting(None) >> step, step.odd >> sink)
    done = shadow_of(graph, n=snapshot(position=3), m=snapshot("state", version=2))
    assert (sorted(done.not_run), done.not_run["n"]) == (["m", "n", "t"], "that is too long ago")
    assert (done.came_in, done.would_come_out, done.failed) == ({"t": 0, "n": 0}, {"o": 0}, None)
    assert shadow_of(drawn(source=Live("n"))).not_run == {"n": done.not_run["t"]}
    assert shadow_of(drawn(source=Forgetting(lambda _: [1]))).came_in == {"n": 5}


def test_an_async_sink_counts_like_any_other_and_a_step_keeps_its_attributes():
    async def write(_):
        raise AssertionError

    step = keeping(None, quiet=7, on_item=lambda self, _: self.emit(self.out, self.quiet))
    assert shadow_of(drawn(step, sw.ForEach("o", write)), 1).first == {"o": ("7",)}


def test_the_sources_still_send_the_watermarks_that_a_replaced_sink_needs():
    class Decades(sw.Step):
        """Sends the ten seconds in which event time was before each item, but asks for no such watermarks itself."""

        window_granularity, decade = 1000.0, 0

        def advanced(self, frontier):
            self.decade = int(frontier // 10)

        def on_item(self, item):
            self.emit(self.out, self.decade)

    sink = sw.Count("o")
    sink.window_granularity = 10.0
    done = shadow_of(drawn(Decades("m"), sink, sw.Replay("n", [1, 12, 13], time=float)))
    assert done.first["o"][-1] == "1"


def test_a_source_that_can_seek_only_when_it_is_open_takes_part_and_is_closed_afterwards():
    calls = []

    class File(Polled):
        def opened(self):
            self.file = "open"

        def seek(self, position):
            self.position = position
            self.file.strip()

        def closed(self):
            calls.append("closed")

    source = File(lambda limit: [1] * limit)
    done = shadow_of(drawn(source=source), n=snapshot(position=3))
    assert (done.came_in, done.not_run, calls, source.position) == ({"n": 5}, {}, ["closed"], 0)


def test_a_failure_names_its_node_and_its_item_if_it_has_one():
    assert shadow_of(drawn(sw.Map("m", lambda n: {}[n]))).failed == "m: KeyError(1) on 1"
    step = keeping(None, opened=lambda _: {}["file"])
    done = shadow_of(
        sw.Graph("g", (source := sw.Replay("n", [1])) >> sw.Count("first"), source >> step >> sw.Count("o"))
    )
    assert (done.failed, done.would_come_out) == ("m: KeyError('file')", {"first": 0, "o": 0})
