from hypothesis import given
from hypothesis import strategies as st

from streamweave_lab.engine.core.event_time.watermarks import InputFrontier


def test_the_frontier_is_the_minimum_over_inputs():
    frontier = InputFrontier(["a", "b"])
    frontier.promise("a", 10.0)
    assert frontier.time is None
    frontier.promise("b", 4.0)
    assert frontier.time == 4.0
    frontier.promise("b", 12.0)
    assert frontier.time == 10.0


def test_the_frontier_only_moves_forward():
    frontier = InputFrontier(["a"])
    frontier.promise("a", 10.0)
    frontier.promise("a", 3.0)
    assert frontier.time == 10.0


def test_an_ended_input_does_not_count():
    frontier = InputFrontier(["a", "b"])
    frontier.promise("a", 10.0)
    frontier.end("b")
    assert frontier.time == 10.0
    frontier.promise("b", 11.0)
    assert (frontier.time, frontier.holders()) == (10.0, ("a",))


def test_an_idle_input_does_not_count_until_it_wakes():
    frontier = InputFrontier(["a", "b"])
    frontier.promise("b", 1.0)
    frontier.promise("a", 10.0)
    frontier.idle("b")
    assert frontier.time == 10.0
    frontier.promise("b", 1.0)
    frontier.promise("a", 20.0)
    assert frontier.time == 10.0
    frontier.promise("b", 15.0)
    assert frontier.time == 15.0


def test_a_promise_wakes_an_idle_input():
    frontier = InputFrontier(["a", "b"])
    frontier.idle("b")
    frontier.promise("a", 10.0)
    frontier.promise("b", 12.0)
    frontier.promise("a", 20.0)
    assert frontier.time == 12.0


def test_with_nothing_left_to_count_the_frontier_stays():
    frontier = InputFrontier(["a", "b"])
    frontier.promise("a", 5.0)
    frontier.promise("b", 6.0)
    frontier.idle("b")
    frontier.end("a")
    assert frontier.time == 5.0
    assert frontier.holders() == ()


def test_who_holds_the_frontier_is_told():
    frontier = InputFrontier(["a", "b", "c"])
    assert frontier.holders() == ("a", "b", "c")
    frontier.promise("a", 5.0)
    frontier.promise("b", 5.0)
    assert frontier.holders() == ("c",)
    frontier.promise("c", 9.0)
    assert frontier.holders() == ("a", "b")


MOVES = st.lists(
    st.tuples(st.sampled_from(["promise", "idle", "end"]), st.sampled_from("abc"), st.floats(-1e6, 1e6)),
    max_size=40,
)


@given(MOVES)
def test_the_frontier_never_goes_back_and_never_passes_an_input_that_counted_when_it_moved(moves):
    frontier = InputFrontier("abc")
    promised, idle = dict.fromkeys("abc"), set()
    for move, source, time in moves:
        before = frontier.time
        arguments = (source, time) if move == "promise" else (source,)
        getattr(frontier, move)(*arguments)
        if move == "promise" and source in promised:
            promised[source] = time if promised[source] is None else max(time, promised[source])
            idle.discard(source)
        elif move == "idle":
            idle.add(source)
        elif move == "end":
            promised.pop(source, None)
        assert before is None or frontier.time >= before
        if frontier.time != before:
            assert frontier.time == min(t for s, t in promised.items() if s not in idle)


def test_who_looks_from_another_thread_sees_the_holders_while_an_input_ends():
    class Input:
        """One that another ends beside, just when a looker has come as far as this one."""

        def __hash__(self):
            if looked_at:
                looked_at.pop().end(second)
            return id(self)

    looked_at = []
    first, second = Input(), Input()
    frontier = InputFrontier([first, second])
    looked_at.append(frontier)
    assert frontier.holders() == (first, second)
    assert frontier.holders() == (first,)
