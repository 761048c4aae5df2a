"""Before a start, copies of nodes try their state, and sources ask their servers and see their earlier states."""

from contextlib import nullcontext, suppress
from threading import Event

import pytest

import streamweave_lab as sw
from streamweave_lab.connector_base.server import Served, ServerSettings
from streamweave_lab.engine.resuming.earlier_runs import show_earlier_runs
from streamweave_lab.engine.resuming.trials import source_trial
from streamweave_lab.engine.resuming.trials.restore_trial import (
    check_configurable,
    check_restorable,
    opened_copy,
    try_node,
)
from streamweave_lab.engine.resuming.trials.source_trial import try_source
from streamweave_lab.errors import ConfigError, StateError
from streamweave_lab.graph.facts import Facts
from streamweave_lab.state.committing import Committing
from streamweave_lab.state.file_errors import InUseError
from tests.engine.resuming.saved import Live, checkpoint, snapshot, store

__all__ = ["store"]  # a fixture


class Limits(sw.Config):
    most: int = 1


def noting(*bases, **attributes):
    """Return a node whose copies note the calls of their hooks, and that list."""
    calls = []

    def hook(name):
        return lambda _, *arguments: calls.append((name, *arguments[:1]) if arguments else name) or "migrated"

    hooks = {name: hook(name) for name in ("opened", "restore", "configure", "migrate", "closed")}
    hooks |= {"seek": hook("seek")} if sw.Source in bases else {}
    return type("Noting", bases, {"state_version": 2, **hooks, **attributes})("x"), calls


OLD, AT_FIVE, CONFIGURED = snapshot("old"), snapshot(position=5), ("configure", Limits())
RESTORED = ["opened", ("migrate", "old"), ("restore", "migrated"), CONFIGURED, "closed"]


@pytest.mark.parametrize(
    ("bases", "saved", "hooks"),
    [
        ((sw.Step,), OLD, RESTORED),
        ((sw.Step,), None, ["opened", CONFIGURED, "closed"]),
        ((sw.Step,), AT_FIVE, ["opened", CONFIGURED, "closed"]),
        ((sw.Source,), OLD, RESTORED),
        ((sw.Source,), AT_FIVE, ["opened", ("seek", 5), CONFIGURED, "closed"]),
        ((sw.Source, Committing), OLD, [("migrate", "old")]),
        ((sw.Source, Committing), AT_FIVE, []),
        ((Live,), OLD, [("migrate", "old")]),
        ((sw.Sink,), OLD, [("migrate", "old")]),
        ((sw.Sink,), AT_FIVE, []),
        ((sw.Sink,), None, []),
        ((sw.Count,), OLD, [("migrate", "old")]),
    ],
)
def test_a_copy_is_opened_only_if_that_cannot_disturb_the_outside(bases, saved, hooks):
    node, calls = noting(*bases)
    try_node(node, saved, Limits())
    assert calls == hooks


def test_a_source_that_cannot_go_back_is_asked_for_its_position_on_a_closed_copy(monkeypatch):
    class Ticks(sw.Source):
        def seek(self, position):
            self.position = position

    monkeypatch.setattr(sw.Source, "_goes_back", lambda _: False)
    try_node(ticks := Ticks("n"), AT_FIVE)
    assert ticks.position == 0
    with pytest.raises(StateError, match="cannot be replayed"):
        check_restorable(sw.Graph("g", Live("n") >> sw.Count("o")), {"o": snapshot(), "n": AT_FIVE})


def test_a_node_without_state_is_not_opened_and_one_that_cannot_be_is_left_to_the_run():
    (empty, calls), (locked, _) = noting(sw.Step), noting(sw.Step, opened=lambda _: 1 / 0)
    for node, saved in ((empty, snapshot()), (locked, OLD)):
        graph = sw.Graph("g", sw.Replay("n", [1]) >> node >> sw.Collect("o"))
        check_restorable(graph, {"x": saved})
        with pytest.raises(StateError, match=r"^o: "):  # a sink that only keeps its items is tried too
            check_restorable(graph, {"x": saved, "o": snapshot(5)})
    assert calls == []


def test_a_function_that_takes_a_configuration_refuses_a_start_without_one():
    graph = sw.Graph("g", sw.Replay("n", [1]) >> sw.Map("m", max, config=Limits) >> sw.Count("o"))
    check_configurable(graph, Limits())
    with pytest.raises(ConfigError):
        check_configurable(graph, None)


def test_an_open_copy_has_a_standing_clock_sends_nowhere_and_is_closed_after_an_error():
    node, calls = noting(sw.Step)
    with suppress(KeyError), opened_copy(node, 50.0) as trial:
        assert trial.clock.now() == 50.0
        trial.wake_at(60.0)
        trial.emit(trial.out, 1)
        assert not node._emitted
        raise KeyError
    assert calls == ["opened", "closed"]


# --- The server of a source ---


def topic(*bases, **attributes):
    """Return a source with the splits a and b, and the list of what its server is asked."""
    asked = []

    class Reader(sw.SplitReader):
        def add(self, split, position):
            asked.append((split, position))

        def backlogs(self):
            asked.append("backlogs")
            return {}

    class Topic(sw.SplitSource, *bases):
        def configure(self, config):
            asked.append(config)

        def splits(self):
            asked.append("splits")
            return ["a", "b"]

        def reader(self):
            return Reader()

    return type("Special", (Topic,), attributes)("n"), asked


def test_stored_messages_are_asked_for_at_the_positions_of_all_shards():
    source, asked = topic(_can_be_bounded=True)
    shards = [snapshot({"splits": {"a": [7, 0, False, None]}}), snapshot(), snapshot({})]
    try_source(source, shards, Limits())
    assert asked == [Limits(), "splits", ("a", 7), ("b", None), "backlogs"]


def test_a_source_with_a_session_gets_no_second_reader_and_one_that_is_not_live_is_not_asked():
    for attributes, expected in (({}, ["splits"]), ({"__streamweave_facts__": lambda _: Facts()}, [])):
        source, asked = topic(**attributes)
        try_source(source, [], None)
        assert asked == expected


@pytest.mark.parametrize(("error", "refuses"), [(KeyError(), True), (ConnectionError(), False)])
def test_a_refusal_of_the_server_stops_the_start_and_an_outage_does_not(error, refuses):
    def splits(_):
        raise error

    with pytest.raises(KeyError) if refuses else nullcontext():
        try_source(topic(splits=splits)[0], [], None)


def test_a_silent_server_refuses_no_start(monkeypatch):
    monkeypatch.setattr(source_trial, "SERVER_SECONDS", 0)
    has_given_up = Event()
    try_source(topic(splits=lambda _: has_given_up.wait(60) and 1 / 0)[0], [], None)
    has_given_up.set()


@pytest.mark.parametrize(
    ("runs_here", "cert", "is_asked"),
    [(True, "missing", True), (False, "missing", False), (False, "there", True), (False, None, True)],
)
def test_a_source_for_another_machine_is_tried_only_if_its_certificates_are_here(runs_here, cert, is_asked, tmp_path):
    (tmp_path / "there").touch()
    server = ServerSettings(address="unused", ca_file=tmp_path / "there", cert_file=cert and tmp_path / cert)
    source, asked = topic(Served, _server_now=server)
    try_source(source, [], None, **{} if runs_here else {"runs_here": False})
    assert asked == ["splits"] * is_asked


def test_a_source_without_a_server_needs_no_certificates():
    source, asked = topic()
    try_source(source, [], None, runs_here=False)
    assert asked == ["splits"]


# --- The states of earlier runs ---


def earlier_states(store, graph="g", bases=(sw.Source, Committing)):
    shown = []
    with pytest.MonkeyPatch.context() as patch:  # a user's class cannot override this
        patch.setattr(Committing, "_follow_earlier_runs", lambda _, states: shown.extend(states))
        show_earlier_runs(store, graph, [type("Following", bases, {})("n")])
    return [state["run"] for state in shown]


def test_a_committing_source_sees_its_states_on_one_loop_and_on_shards_the_newest_first(store):
    for run, graph in enumerate(["g", "g.shard-1", "other", "g", "g.shard-0"]):
        store.write(checkpoint({"n": snapshot({"run": run})}, graph=graph))
    for nodes in ({}, {"n": snapshot("of another kind")}):
        store.write(checkpoint(nodes))
    assert earlier_states(store) == earlier_states(store, "g.shard-1") == [4, 3, 1, 0]
    assert earlier_states(store, bases=(sw.Source,)) == earlier_states(store, bases=(sw.Sink, Committing)) == []


def test_a_store_of_the_users_own_need_not_list_its_graphs(store):
    class Own:
        list, read = store.list, store.read

    store.write(checkpoint({"n": snapshot({"run": 0})}))
    assert earlier_states(Own()) == [0]


@pytest.mark.parametrize("method", ["list", "read"])
def test_damage_hides_the_states_but_a_store_that_is_away_must_be_waited_for(store, method, monkeypatch):
    def fail(*_):
        raise error

    store.write(checkpoint({"n": snapshot({"run": 0})}))
    monkeypatch.setattr(store, method, fail)
    error = StateError("damaged")
    assert earlier_states(store) == []
    error = InUseError("away")
    with pytest.raises(InUseError):
        earlier_states(store)
