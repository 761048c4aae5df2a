"""A graph on several shards gives what it gives on one loop, whatever happens to the shards meanwhile."""

from __future__ import annotations

import asyncio
import signal
import subprocess
import sys
import threading
from dataclasses import dataclass, field
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import Any

import cloudpickle
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import streamweave_lab as sw
from streamweave_lab.cluster.plan.keys import group_of, siphash
from streamweave_lab.cluster.virtual import run_shards_to_end
from streamweave_lab.engine.any_run import SharedMembers
from streamweave_lab.errors import IllegalMoveError, RunFailedError
from streamweave_lab.state.codec.codec import decode, encode
from streamweave_lab.testing.random_nodes import NumberedConfig
from streamweave_lab.testing.strategies import Sketch, sketches
from tests.examples import examples
from tests.on_shards import results


@settings(max_examples=examples(10))
@given(sketch=sketches(), shards=st.sampled_from([1, 2, 3, 7]))
def test_a_random_graph_gives_the_same_on_any_number_of_shards(sketch: Sketch, shards: int) -> None:
    assert sketch.found(run_shards_to_end(sketch.graph(), NumberedConfig(), shards)) == sketch.expected()


def test_a_key_has_the_same_hash_on_every_machine() -> None:
    vectors = {"": 3476900567878811119, "a": 8186225505942432243, "user-1": 13796674622764017104}
    vectors |= {"user-42": 8704700321857142936, "日本": 15910781255540078603}
    assert {text: siphash(text.encode() + b"\xff") for text in vectors} == vectors


def by_key(name: str) -> sw.Reduce[int, int]:
    """Return a node that sends each number as it is, but needs all shards."""
    return sw.Reduce(name, lambda _, n: n, initial=0, key=lambda n: n % 10)


def test_an_endless_source_ends_when_a_node_on_another_shard_needs_no_more() -> None:
    numbers = sw.Replay("numbers", range(10**12))
    graph = sw.Graph("first", numbers >> by_key("all") >> sw.Take("five", 5) >> sw.Collect("found"))
    assert len(graph.run_to_end(shards=3)["found"].items) == 5


def test_a_plan_says_where_each_node_runs_and_why() -> None:
    words = sw.Replay("words", ["a", "b"])
    count = sw.Reduce("count", lambda n, _: n + 1, initial=0, key=str)
    zipped = sw.Zip("zipped")
    graph = sw.Graph("plan", words >> count >> zipped.left, words >> zipped.right, zipped >> sw.Collect("end"))
    plan = graph.plan(workers=4)
    assert plan.where("count") == "everywhere"
    assert "zipped" in plan.together
    assert "needs all items in one place" in str(plan)
    assert "by key" in plan.svg()


def test_impossible_numbers_of_shards_are_refused() -> None:
    graph = sw.Graph("one", sw.Replay("n", [1]) >> sw.Count("c"))
    with pytest.raises(ValueError, match="shards=0: a graph needs at least 1 shard"):
        graph.run_to_end(shards=0)


@pytest.mark.parametrize("option", ["shards", "workers"])
@pytest.mark.parametrize("bad", [0, -1, 2.0, "4", True])
def test_a_plan_and_a_start_refuse_what_is_no_count(option: str, bad: Any) -> None:
    graph = sw.Graph("one", sw.Replay("n", [1]) >> sw.Count("c"))
    for call in (graph.plan, graph.start):
        with pytest.raises(ValueError, match=f"{option}={bad!r}: "):
            call(**{option: bad})


def test_a_plan_has_the_shards_of_a_start_and_no_more_than_key_groups() -> None:
    graph = sw.Graph("one", sw.Replay("n", [1]) >> by_key("all") >> sw.Count("c"))
    assert graph.plan(workers=4).shards == 16
    assert graph.run_to_end(shards=64)["c"].count == 1
    with pytest.raises(ValueError, match="shards=65"):
        graph.plan(shards=65)


@given(st.text())
def test_the_fast_hash_gives_the_groups_of_the_plain_one(text: str) -> None:
    assert group_of(text) == siphash(text.encode() + b"\xff") % 64


Colour = Enum("Colour", "red green blue black white")


@dataclass(frozen=True)
class Seat:
    row: int
    note: int = field(compare=False)


@dataclass(frozen=True)
class Parity:
    n: int

    def __eq__(self, other: Any) -> bool:
        return self.n % 2 == other.n % 2

    def __hash__(self) -> int:
        return self.n % 2


KEYS = {
    "raises": lambda n: 6 // (n % 4),
    "stops": lambda n: n % 5 or next(iter(())),
    "unhashable": lambda n: n % 5 or [n],
    "enum": lambda n: Colour(n % 5 + 1),
    "dataclass": lambda n: Seat(n % 5, n),
    "equal numbers": lambda n: (int, float, Decimal)[n % 3](n % 5),
    "own equality": lambda n: (n % 5, Parity(n)),
}


@pytest.mark.parametrize("kind", KEYS)
def test_odd_keys_are_divided_among_shards_and_bad_ones_leave_by_the_error_port(kind: str) -> None:
    count = sw.Reduce("count", lambda n, _: n + 1, initial=0, key=KEYS[kind])
    numbers = sw.Replay("n", range(60)) >> by_key("all")
    graph = sw.Graph("keys", numbers >> count >> sw.Collect("counts"), count.error >> sw.Collect("bad"))
    run = graph.run_to_end(shards=7)
    assert results(run) == results(graph.run_to_end())
    assert sum(bool(shard["counts"].items) for shard in run.shards.values()) > 1


def test_an_item_that_cannot_be_sent_fails_the_run_and_names_the_edge_and_the_part() -> None:
    graph = sw.Graph("odd", sw.Replay("rows", [{"lock": object()}]) >> sw.Latest("board", key=len))
    with pytest.raises(RunFailedError, match=r"rows\.out\.to\.board\.in.*item\['lock'\]: a builtins\.object"):
        graph.run_to_end(shards=2)


def test_another_process_reads_objects_of_classes_that_came_with_the_plan() -> None:
    @dataclass
    class Local:
        n: int

    plan = sw.Graph("cell", sw.Replay("n", [1]) >> sw.Map("make", lambda n: Local(n)) >> sw.Count("c")).plan()
    sent = cloudpickle.dumps((cloudpickle.dumps(plan), encode(Local(3))))
    program = (
        "import pickle, sys; from streamweave_lab.state.codec.codec import decode, encode;"
        "plan, data = pickle.load(sys.stdin.buffer); plan = pickle.loads(plan);"
        "sys.stdout.buffer.write(encode(decode(data)))"
    )
    answer = subprocess.run([sys.executable, "-c", program], input=sent, stdout=subprocess.PIPE, check=True)
    assert decode(answer.stdout) == Local(3)


def test_a_subclass_that_adds_state_runs_in_one_place_and_the_plan_gives_advice() -> None:
    class Numbered(sw.Map[int, int]):
        seen = 0

        def on_batch(self, port: str, batch: Any) -> None:
            self.send("out", list(range(self.seen, self.seen + len(batch))))
            self.seen += len(batch)

    total = sw.Reduce("total", max, initial=0)
    numbers = sw.Replay("n", range(50)) >> by_key("all") >> Numbered("numbered", int)
    graph = sw.Graph("added", numbers >> total >> sw.Collect("c"))
    assert graph.run_to_end(shards=7)["c"].items == list(range(50))
    advice = graph.plan().advice()
    assert list(advice) == ["numbered", "total"]
    assert 'spread = "anywhere"' in advice["numbered"]
    assert "key=" in advice["total"]
    assert graph.plan(shards=1).advice() == {}


def test_a_key_that_depends_on_the_configuration_keeps_its_node_in_one_place() -> None:
    class Buckets(sw.Sink[int]):
        size = 1

        def configure(self, config: Any) -> None:
            self.size = config.number

        def key_for(self, port: str) -> Any:
            return lambda n: n // self.size

        def on_item(self, item: int) -> None:
            pass

    assert sw.Graph("g", sw.Replay("n", [1]) >> Buckets("b")).plan().where("b") == "shard 0"


@pytest.mark.parametrize("bad", range(4))
def test_the_failure_of_any_shard_ends_a_run_with_an_endless_source(bad: int) -> None:
    numbers = sw.Replay("n", range(10**12)) >> by_key("all")
    graph = sw.Graph("fails", numbers >> sw.Map("divide", lambda n: 1 / (n - bad)) >> sw.Count("c"))
    with pytest.raises(RunFailedError) as caught:
        graph.run_to_end(shards=7)
    assert (caught.value.node, caught.value.item) == ("divide", bad)


def test_ctrl_c_stops_the_shards_and_closes_their_nodes() -> None:
    class Interrupts(sw.Sink[int]):
        def on_item(self, item: int) -> None:
            if item == 1000:
                signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

        def closed(self) -> None:
            closed.set()

    closed = threading.Event()
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            sw.Graph("endless", sw.Replay("n", range(10**12)) >> Interrupts("i")).run_to_end(shards=2)
    finally:
        signal.signal(signal.SIGINT, before)
    assert closed.wait(60)


def test_a_group_restarts_its_nodes_on_the_shard_where_one_failed() -> None:
    group = sw.Supervision(policy="restart_group", group="both")
    path = sw.Replay("n", range(10)) >> sw.Map("before", int) >> by_key("all") >> sw.Map("after", lambda n: 1 / (n % 5))
    graph = sw.Graph("group", path >> sw.Count("c"), supervise={"before": group, "after": group})
    assert graph.run_to_end(shards=7)["c"].count == 8


def counted() -> sw.Graph:
    return sw.Graph("g", sw.Replay("r", range(8)) >> sw.Reduce("n", sw.count(), key=int) >> sw.Collect("out"))


def test_shards_say_once_that_the_run_has_stopped() -> None:
    assert [each.sentence for each in counted().run_to_end(shards=4).explain().of("ready")] == ["the run has stopped"]


def test_the_result_of_shards_has_the_members_that_every_run_has(tmp_path: Path) -> None:
    run, on_one_loop = counted().run_to_end(shards=2), counted().run_to_end()
    assert [name for name in dir(SharedMembers) if not hasattr(run, name) and not name.startswith("_")] == []
    assert str(run.history) == str(asyncio.run(run.history())) == str(on_one_loop.history)
    assert run.events[0].cause == "finished"
    assert run.report(tmp_path / "run.html").exists()
    assert not asyncio.run(run.tune("r", every=1)).applied
    with pytest.raises(IllegalMoveError):
        asyncio.run(run.savepoint("late"))


class Seen:
    n = 0


@dataclass
class SeenAsData:
    n: int = 0


def test_a_value_of_reduce_that_shards_cannot_store_gets_a_remedy_that_works() -> None:
    def one_more(seen: Any, _item: int) -> Any:
        seen.n += 1
        return seen

    def graph(initial: object) -> sw.Graph:
        reduce = sw.Reduce("seen", one_more, initial=initial, key=lambda number: number % 2)
        return sw.Graph("g", sw.Replay("r", range(4)) >> reduce >> sw.Collect("out"))

    with pytest.raises(RunFailedError, match="Seen cannot be stored; make it a dataclass"):
        graph(Seen()).run_to_end(shards=2)
    assert sorted(each.n for each in graph(SeenAsData()).run_to_end(shards=2)["out"].items) == [1, 1, 2, 2]
