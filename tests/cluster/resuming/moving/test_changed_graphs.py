"""What moves when a graph changes, what stays, and what is refused."""

from __future__ import annotations

import operator
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab import connectors, operators
from streamweave_lab.cluster.plan.spread import _Planner, plan_spread
from streamweave_lab.cluster.resuming.moving import UnsettledError, dropped_items, layout_of, move_state
from streamweave_lab.engine.resuming.edits.next_edges import next_edges
from streamweave_lab.errors import StateError
from streamweave_lab.status.progress import progress_of
from tests.cluster.resuming.moving.stages import Journey, Stage, is_settled

POISON = 13


def numbers(many: int = 40) -> Any:
    """One for every 10 ms."""
    return sw.Replay("numbers", range(many), time=float, speed=100)


def by_rest(number: int) -> int:
    return number % 5


def add(total: int, number: int) -> int:
    if number == POISON:
        raise ValueError("poison")
    return total * 2 + number


def sums(*before: Any, source: Any = None, step: Any = add) -> sw.Graph:
    path = source or numbers()
    for node in before:
        path = path >> node
    return sw.Graph("sums", path >> sw.Reduce("sum", step, initial=0, key=by_rest) >> sw.Collect("all"))


def clean() -> Any:
    return sw.Filter("clean", lambda number: number != POISON)


def mended(total: int, number: int) -> int:
    return total * 2 + number


def poisoned(graph: sw.Graph) -> Journey:
    journey = Journey()
    run = journey.go(graph, Stage(3), may_fail=True)
    assert any(shard.failure for shard in run.shards.values())
    assert not is_settled(journey.saved)
    return journey


def items(run: Any, name: str = "all") -> list[Any]:
    return sorted(run[name].items, key=repr)


@pytest.mark.parametrize("shards", [3, 2, None])
def test_unread_items_pass_a_filter_that_is_put_into_their_edge(shards: int | None) -> None:
    assert items(poisoned(sums()).go(sums(clean()), Stage(shards))) == items(sums(clean()).run_to_end())


def test_unread_items_are_not_changed_again_by_a_node_that_they_have_passed() -> None:
    journey = poisoned(sums(sw.Map("same", int)))
    assert items(journey.go(sums(step=mended), Stage(3))) == items(sums(step=mended).run_to_end())


def test_unread_items_go_to_the_node_that_replaces_their_target() -> None:
    journey = poisoned(sums())
    done = sum(part.marks["counts"]["in"]["in"] for part in journey.saved.snapshots_of("sum").values())
    run = journey.go(sw.Graph("sums", numbers() >> sw.Collect("rest")), Stage(3))
    assert POISON in run["rest"].items
    assert len(set(run["rest"].items)) == len(run["rest"].items) == 40 - done


def test_the_unread_items_of_a_removed_branch_are_counted() -> None:
    source = numbers()
    saved = poisoned(
        sw.Graph(
            "sums",
            source >> sw.Reduce("sum", add, initial=0, key=by_rest) >> sw.Collect("all"),
            source >> sw.Count("n"),
        )
    ).saved
    sent, done = (
        sum(part.marks["counts"]["edges"].get(edge, 0) for part in saved.snapshots_of(node).values())
        for node, edge in [("n", "numbers.out -> n.in"), ("all", "sum.out -> all.in")]
    )
    assert dropped_items(saved, sw.Graph("sums", numbers() >> sw.Count("n"))) == {"numbers.out -> sum.in": sent - done}
    assert dropped_items(saved, sums()) == {}


def test_unread_items_go_to_a_new_file(tmp_path: Path) -> None:
    sink = connectors.JSONLinesFile("rest", tmp_path / "rest.jsonl")
    poisoned(sums()).go(sw.Graph("sums", numbers() >> sink), Stage(3))
    assert sink.path.read_text().split().count(str(POISON)) == 1


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("uv", "uf fv", "uf"),
        ("uv", "uf fv ug gv uw", "uf ug"),
        ("uv vx", "ux", "ux"),
        ("uv", "uw", "uw"),
        ("uv uw", "uw", ""),
        ("uv uw", "ug gw", ""),
        ("uv vx uw", "ux ug gw", "ux"),
        ("uv um mv", "uf fv ug gm mh hv", "uf"),
        ("uv su", "sv", "sv"),
    ],
)
def test_the_items_of_a_changed_edge_go_on_once_in_each_branch(before: str, after: str, expected: str) -> None:
    def names(edges: str) -> list[str]:
        return [f"{source}.out -> {target}.in" for source, target in edges.split()]

    nodes: dict[str, Any] = {name: sw.Map(name, int) for name in after.replace(" ", "")}
    nodes |= {after[0]: sw.Replay(after[0], [1])} | {name: sw.Count(name) for name in "vwx"}
    graph = sw.Graph("changed", *(nodes[source] >> nodes[target] for source, target in after.split()))
    assert sorted(map(repr, next_edges("u.out -> v.in", names(before), graph))) == names(expected)


@pytest.mark.parametrize("shards", [2, None])
def test_the_unread_items_of_a_shard_that_has_fallen_behind_are_not_late(shards: int | None) -> None:
    window = sw.Window("count", sw.count(), sw.Tumbling(seconds=4), key=by_rest, allowed_lateness=2)
    graph, journey = sw.Graph("g", numbers() >> window >> sw.Collect("all")), Journey()
    journey.go(graph, Stage(3, 0.3, "crash", gone=(0.1, 1)))
    frontiers = [part.marks["frontier"] for part in journey.saved.snapshots_of("count").values()]
    assert max(frontiers) - min(frontiers) > 8
    assert items(journey.go(graph, Stage(shards))) == items(graph.run_to_end())


def test_unread_items_survive_moves_without_a_run_between_them_and_a_crash_at_the_start() -> None:
    journey, graph = poisoned(sums()), sums(step=mended)
    for shards in (5, 2):
        journey.saved = move_state(journey.saved, graph, plan_spread(graph, shards))
    journey.go(sums(), Stage(None), may_fail=True)
    assert items(journey.go(graph, Stage(4))) == items(graph.run_to_end())


def test_the_counts_of_nodes_and_edges_go_on_after_a_move() -> None:
    status = poisoned(sums()).go(sums(step=mended), Stage(5, 0.1), Stage(2)).status()
    assert [(edge.sent, edge.received, edge.queued) for edge in status.edges] == [(40, 40, 0)] * 2
    assert [node.items_in for node in status.nodes] == [{}, {"in": 40}, {"in": 40}]


@pytest.mark.parametrize("shards", [3, 2])
def test_the_progress_of_a_run_goes_on_when_nodes_are_added(shards: int) -> None:
    journey, before = Journey(), sums(step=mended)
    journey.go(before, Stage(3, 0.2))
    path = numbers() >> sw.Filter("clean", bool) >> sw.Reduce("sum", mended, initial=0, key=by_rest)
    status = journey.go(sw.Graph("sums", path >> sw.Map("same", int) >> sw.Collect("all")), Stage(shards)).status()
    assert progress_of(status).done == 40
    assert all((edge.sent, edge.queued) == (edge.received, 0) for edge in status.edges)


def test_what_need_not_move_stays_the_same_and_nothing_is_changed_in_place() -> None:
    saved = poisoned(sums()).saved
    before, same = deepcopy(saved), move_state(saved, sums(), plan_spread(sums(), 3))
    assert same.blocks == saved.blocks
    assert all(same.snapshots[n][name] is part for n, each in saved.snapshots.items() for name, part in each.items())
    for graph, shards in ((sums(clean()), 3), (sums(), 7)):
        move_state(saved, graph, plan_spread(graph, shards))
    assert repr(saved) == repr(before)


def test_unread_items_that_later_ones_could_overtake_are_refused(tmp_path: Path) -> None:
    for rest in range(5):
        (tmp_path / f"{rest}.jsonl").write_text("".join(f"{n}\n" for n in range(rest, 40, 5)))
    journey = poisoned(sums(source=connectors.JSONLines("numbers", tmp_path)))
    graph = sums(clean(), source=connectors.JSONLines("numbers", tmp_path))
    with pytest.raises(UnsettledError, match="first resume on 3 shards and suspend"):
        journey.go(graph, Stage(4))
    assert items(journey.go(graph, Stage(3, 0.0, "settle"), Stage(4))) == items(graph.run_to_end())


def test_an_orderly_suspend_leaves_no_item_between_shards() -> None:
    for end, is_empty in (("settle", True), ("suspend", False)):
        journey = Journey()
        journey.go(sums(step=mended), Stage(3, 0.255, end))
        assert is_settled(journey.saved) is is_empty


class Silent(sw.Source[int]):
    """Sends 25, and never ends."""

    time = staticmethod(float)

    def poll(self, limit: int) -> Any:
        answer, self.position = sw.Wait(60) if self.position else [25], 1
        return answer

    def seek(self, position: int) -> None:
        self.position = position


@pytest.mark.parametrize("first", [None, 2])
def test_a_new_edge_between_shards_does_not_wait_for_a_watermark_that_was_sent_long_ago(first: int | None) -> None:
    def graph() -> sw.Graph:
        window = sw.Window("count", sw.count(), sw.Tumbling(seconds=10), key=by_rest)
        return sw.Graph("two", numbers(30) >> window, Silent("silent") >> window, window >> sw.Collect("all"))

    journey = Journey()
    assert not journey.go(graph(), Stage(first, 0.05))["all"].items
    assert sum(each.value for each in journey.go(graph(), Stage(3, 5))["all"].items) == 20


def test_held_items_go_to_the_shards_of_a_key_by_which_a_new_node_divides() -> None:
    def graph(key: Any) -> sw.Graph:
        first = sw.Throttle(f"by_{key.__name__}", 1000, 0.001, key=key)
        return sums(first, operators.Delay("later", 10), step=operator.add)

    journey = Journey()
    journey.go(graph(int), Stage(3, 1, "settle"))
    assert {sum(range(rest, 40, 5)) for rest in range(5)} <= {*journey.go(graph(by_rest), Stage(3))["all"].items}


class Own(sw.Step[int, int]):
    """It has a key, but a state whose shape only it knows."""

    def opened(self) -> None:
        self.seen: list[int] = []

    def key_for(self, port: str) -> Any:
        return by_rest

    def on_item(self, item: int) -> None:
        self.seen.append(item)
        self.emit(self.out, item)

    def snapshot(self) -> Any:
        return list(self.seen)

    def restore(self, state: Any) -> None:
        self.seen = state


class Alone(Own):
    def key_for(self, port: str) -> Any:
        return None


class Wrapped(sw.Collect[int]):
    spread = "anywhere"

    def snapshot(self) -> Any:
        return {"items": super().snapshot()}

    def restore(self, state: Any) -> None:
        super().restore(state["items"])


class Halves(sw.Replay[int]):
    def parts(self, number: int) -> Any:
        return [sw.Replay(self.name, range(part, 40, 2), time=float, speed=100) for part in range(2)]


def test_nodes_whose_state_cannot_be_divided_are_all_refused_by_name() -> None:
    graph = sw.Graph("own", Halves("halves", range(40)) >> Own("own") >> Wrapped("wrapped"))
    journey = Journey()
    journey.go(graph, Stage(3, 0.2))
    with pytest.raises(StateError, match=r"of halves, own, wrapped cannot move from 3 shards to one loop.*on 3 shards"):
        move_state(journey.saved, graph, None)
    with pytest.raises(StateError, match="the state of own, wrapped cannot move from 3 shards to 4 shards"):
        move_state(journey.saved, graph, plan_spread(graph, 4))
    assert journey.go(graph, Stage(3)).status().nodes[-1].items_in == {"in": 40}


def test_a_node_on_one_shard_moves_whole_whatever_its_class() -> None:
    path = numbers() >> sw.Reduce("last", max, initial=0, key=by_rest) >> Alone("alone")
    other = sw.Replay("added", [1]) >> sw.Collect("other")
    before, after = sw.Graph("g", path >> sw.Count("n")), sw.Graph("g", other, path >> sw.Count("n"))
    assert plan_spread(before, 4).places["alone"] != plan_spread(after, 4).places["alone"]
    journey = Journey()
    journey.go(before, Stage(None, 0.1), Stage(4, 0.1))
    assert len(journey.go(after, Stage(4, 0.1), Stage(None))["alone"].seen) == 40


def test_state_is_migrated_before_it_is_divided_and_a_migration_that_fails_is_named() -> None:
    class Doubled(sw.Collect[int]):
        state_version = 2

        def migrate(self, state: Any, version: int) -> Any:
            return [-1 / (item + self.more) for item in state]

    journey, node = Journey(), Doubled("all")
    journey.go(sw.Graph("g", numbers(2) >> sw.Collect("all")), Stage(None))
    graph, node.more = sw.Graph("g", numbers(2) >> sw.Throttle("by", 9, 1, key=int) >> node), 0
    with pytest.raises(StateError, match=r"all: migrate failed .*ZeroDivisionError"):
        journey.go(graph, Stage(3))
    node.more = 1
    assert journey.go(graph, Stage(3), Stage(None))["all"].items == [-1, -0.5]


class Clean(sw.Filter[int]):
    """Up to 0.3.0, even such a subclass was followed by an edge between shards."""


@pytest.mark.parametrize("shards", [3, None])
def test_unread_items_go_on_if_a_newer_release_keeps_their_edge_within_the_shards(
    shards: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    def graph(step: Any) -> sw.Graph:
        return sums(sw.Throttle("paced", 999, 1, key=by_rest), Clean("clean", bool), step=step)

    with monkeypatch.context() as as_before:
        as_before.setattr(_Planner, "_inherit_dividing_key", lambda *_: None)
        journey = poisoned(graph(add))
    assert "clean.out -> sum.in" in (journey.saved.layout or ())
    assert "clean.out -> sum.in" not in layout_of(plan_spread(graph(mended), 3))
    assert items(journey.go(graph(mended), Stage(shards))) == items(graph(mended).run_to_end())
