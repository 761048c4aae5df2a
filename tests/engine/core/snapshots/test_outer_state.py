"""A run warns if it begins with state that a trace or an earlier run has left outside the nodes."""

import asyncio
import socket
from contextlib import closing
from functools import cache, partial
from itertools import count

import numpy as np
import pytest

import streamweave_lab as sw
from streamweave_lab.testing import check_logic

SEEN = set()
USERS = ["ann", "bo", "bo"]


def is_new(seen, user):
    return user not in seen and not seen.add(user)


class FirstVisit:
    def __init__(self):
        self.weights, self.seen = np.zeros(1_000_000), set()

    def __call__(self, user):
        return is_new(self.seen, user)


def with_closure():
    visitors = set()
    return lambda user: is_new(visitors, user)


def with_number():
    number = 0

    def first_two(_):
        nonlocal number
        number += 1
        return number <= 2

    return first_two


def with_global():
    SEEN.clear()
    return lambda user: is_new(SEEN, user)


def with_iterator():
    numbers = count()
    return lambda _: next(numbers) < 2


WITH_STATE = {
    "FirstVisit.seen": FirstVisit,
    r"FirstVisit\.seen": lambda: FirstVisit().__call__,
    "the argument 1": lambda: partial(is_new, set()),
    "visitors": with_closure,
    "number": with_number,
    "SEEN": with_global,
    "numbers": with_iterator,
    "the defaults of <lambda>": lambda: lambda user, seen=set(): is_new(seen, user),
}


def site(f, users=USERS):
    return sw.Graph("site", sw.Replay("users", users) >> sw.Filter("new", f) >> sw.Collect("out"))


def warned(run):
    return [each.node for each in run.events if each.event == "data.state_inherited"]


@pytest.mark.parametrize("before", ["trace", "run_to_end"])
@pytest.mark.parametrize("name", WITH_STATE)
def test_the_next_run_names_the_node_the_variable_and_the_remedy(name, before):
    f = WITH_STATE[name]()
    getattr(site(f), before)()
    with pytest.warns(RuntimeWarning, match=f"new works with the state .* has left in {name}; reset that before each"):
        assert warned(site(f).run_to_end()) == ["new"]


def test_a_run_on_shards_warns_once():
    graph = site(FirstVisit())
    graph.trace()
    with pytest.warns(RuntimeWarning, match="FirstVisit.seen") as caught:
        graph.run_to_end(shards=4)
    assert len(caught) == 1


def test_a_second_trace_has_a_note():
    graph = site(FirstVisit())
    assert ["FirstVisit.seen" in repr(graph.trace()) for _ in range(2)] == [False, True]


def test_state_that_was_reset_gets_no_warning():
    site(with_global()).trace()
    run = site(with_global()).run_to_end()
    assert (run["out"].items, warned(run)) == (["ann", "bo"], [])


def test_functions_that_change_nothing_and_sinks_get_no_warning():
    class Client:
        def __init__(self, connection):
            self.connection, self.weights = connection, np.zeros(10_000_000)

        def __call__(self, user):
            return lengths(user) and user in allowed

    allowed, results, lengths = {"ann"}, [], cache(len)
    with socket.socket() as connection:
        path = sw.Replay("users", USERS) >> sw.Filter("new", Client(connection)) >> sw.ForEach("out", results.append)
        graph = sw.Graph("site", path)
        graph.trace()
        first = graph.run_to_end()
        allowed.add("bo")  # a change between runs is the program's own
        assert warned(first) == warned(graph.run_to_end()) == []


def test_a_resume_continues_the_state_of_its_run_but_warns_after_a_rehearsal(tmp_path):
    f = FirstVisit()
    with closing(sw.SQLiteStore(tmp_path / "state.db")) as store:
        site(f, ["ann"]).run_to_end(store=store)
        assert warned(site(f, ["ann", "bo"]).run_to_end(store=store, resume=True)) == []
        sw.rehearse(site(f, ["ann", "bo", "cy"]), store=store, items=5)
        with pytest.warns(RuntimeWarning, match="FirstVisit.seen"):
            site(f, ["ann", "bo", "cy"]).run_to_end(store=store, resume=True)


def test_a_resume_warns_if_it_goes_back_to_items_that_the_function_has_seen(tmp_path):
    f = FirstVisit()
    with closing(sw.SQLiteStore(tmp_path / "state.db")) as store:
        site(f, ["ann"]).run_to_end(store=store)
        after_ann = max(each.id for each in store.list("site"))
        site(f).run_to_end(store=store, resume=True)
        with pytest.warns(RuntimeWarning, match="FirstVisit.seen"):
            assert warned(site(f).run_to_end(store=store, resume=after_ann)) == ["new"]


def test_a_resume_does_not_go_back_just_because_another_graph_has_read_more(tmp_path):
    f = FirstVisit()
    other = sw.Graph("other", sw.Replay("users", USERS) >> sw.Filter("new", f) >> sw.Count("out"))
    with closing(sw.SQLiteStore(tmp_path / "state.db")) as store:
        site(f, []).run_to_end(store=store)
        other.run_to_end()
        assert warned(site(f, ["cy"]).run_to_end(store=store, resume=True)) == []


def test_a_trace_warns_at_once_if_it_changes_the_state_of_a_run_under_way():
    async def main():
        run = sw.Graph("live", sw.Queue("users") >> sw.Filter("new", FirstVisit()) >> sw.Collect("out")).start()
        with pytest.warns(RuntimeWarning, match="in a run that is under way, new works with .* FirstVisit.seen"):
            run.trace(inputs={"users": USERS})
        await run.stop()

    asyncio.run(main())


def test_check_logic_counts_as_a_trial():
    calls = []
    graph = site(lambda user: calls.append(user))
    check_logic(graph["new"], USERS, rounds=1)
    with pytest.warns(RuntimeWarning, match="has left in calls"):
        graph.run_to_end()


def double(row):
    row["lines"][0] *= 2


def test_a_trace_and_a_rehearsal_leave_the_items_of_a_list_as_they_are(tmp_path):
    pairs = [("key", {"lines": [1]})]
    site(lambda pair: double(pair[1]), pairs).trace()
    with closing(sw.SQLiteStore(tmp_path / "state.db")) as store:
        site(bool, []).run_to_end(store=store)
        assert sw.rehearse(site(lambda pair: double(pair[1]), pairs), store=store, items=5).shadow.came_in["users"]
    assert pairs == [("key", {"lines": [1]})]


def test_a_second_run_warns_of_items_that_the_first_has_changed():
    graph = site(double, [{"lines": [1]}])
    graph.run_to_end()
    with pytest.warns(RuntimeWarning, match="users works with .* its items; make the list again"):
        graph.run_to_end()
