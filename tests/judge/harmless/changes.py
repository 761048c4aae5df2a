"""Changes that must not matter. Each edits a copy of a program, or leaves it as it is if it does not apply.

A change gets what the original has sent, so that new nodes can use fields that exist.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from random import Random
from typing import Any

from tests.judge.harmless import own_code
from tests.judge.harmless.program import Program, node_of
from tests.judge.harmless.watching import Seen

Change = Callable[[Program, Random, Seen], None]

_NAMES = (
    "connections", "connection", "locked", "waits", "failed", "late", "error", "out", "in", "node", "run", "store",
    "shard", "shard-1", "checkpoint", "full", "ENOSPC", "OSError", "timeout", "refused", "paused", "stuck", "dropped",
    "the", "is", "None", "0", "a.out", "b.in", "x.send", "y.receive", "Window", "source", "-", "_", "k", "v",
)  # fmt: skip
"""Words of the package's messages, and names that look like its ports, classes and hidden nodes."""
_IDLE_STEPS = (
    ("sw.Map", "lambda item: item"),
    ("sw.Filter", "lambda item: True"),
    ("sw.FlatMap", "lambda item: [item]"),
    ("own.PassOn", ""),
)


def pace(program: Program, dice: Random, seen: Seen) -> None:
    seconds = dice.choice((0.001, 0.05, 2.0)) if program.ends_by_itself else 0.001
    replays = [variable for variable, call in program.nodes.items() if call.kind == "sw.Replay"]
    if replays and dice.random() < 0.7:
        call = program.nodes[variable := dice.choice(replays)]
        program.nodes[variable] = call._replace(arguments=f"{call.arguments}, every={seconds}")
    else:
        program.pause = seconds


def batch_sizes(program: Program, dice: Random, seen: Seen) -> None:
    if program.ends_by_itself:  # the batches of a service adapt
        program.batch = dice.choice((1, 2, 3, 7, 16))


def names(program: Program, dice: Random, seen: Seen) -> None:
    new_names = dice.sample(_NAMES, len(program.nodes))
    if dice.random() < 0.3:
        new_names = ["_".join([name, *dice.sample(_NAMES, 12)]) for name in new_names]
    for (variable, call), name in zip(program.nodes.items(), new_names, strict=True):
        program.nodes[variable] = call._replace(name=name)


def empty_subclass(program: Program, dice: Random, seen: Seen) -> None:
    for variable in dice.sample([*program.nodes], dice.choice((1, 2, len(program.nodes)))):
        program.nodes[variable] = program.nodes[variable]._replace(is_subclass=True)


def idle_step(program: Program, dice: Random, seen: Seen) -> None:
    edge = dice.choice(program.edges)
    steps = [*_IDLE_STEPS]
    if fields := _fields(seen.items(edge[0])):
        field = f"col({dice.choice(fields)!r})"
        steps += [("sw.Filter", f"{field}.is_null() | ~{field}.is_null()")]
        has_nan = re.search(r"\b(nan|NaT|NA)\b", repr(seen.items(edge[0])))  # a Select makes None of those
        if edge[0] not in seen.in_columns and not has_nan:  # columns may lack the fields that nobody reads
            steps += [("sw.Select", ", ".join(map(repr, fields)))] * 2
    _insert(program, edge, program.add("idle", *dice.choice(steps)))


def later_node(program: Program, dice: Random, seen: Seen) -> None:
    """A new node with a sink of its own takes the place of a sink."""
    senders = {node_of(port) for port, _ in program.edges}
    port, sink = dice.choice([edge for edge in program.edges if node_of(edge[1]) not in senders])
    if "Latest" in program.nodes[sink].kind and seen.has_trouble:  # that sink reads a key, and may be the one to warn
        return
    program.edges.remove((port, sink))
    del program.nodes[sink]
    program.link(port, _reader(program, dice, seen.items(port)), program.add("new_sink", "sw.Collect"))


def another_branch(program: Program, dice: Random, seen: Seen) -> None:
    port, _ = dice.choice(program.edges)
    steps = [_reader(program, dice, seen.items(port))] if dice.random() < 0.7 else []
    program.link(port, *steps, program.add("new_sink", dice.choice(("sw.Collect", "sw.Count"))))


def local_variable(program: Program, dice: Random, seen: Seen) -> None:
    for variable, call in program.nodes.items():
        kind = call.kind.removesuffix("ByLocal")
        if hasattr(own_code, f"{call.kind.removeprefix('own.')}ByLocal"):
            kind += "ByLocal"
        arguments = re.sub(r"\brow(?=[\[.])", "(same := row)", call.arguments)
        program.nodes[variable] = call._replace(kind=kind, arguments=arguments)


def trace_before(program: Program, dice: Random, seen: Seen) -> None:
    if not any(call.kind in ("sw.MapAsync", "own.Silent") for call in program.nodes.values()):  # a trace refuses those
        program.before.insert(0, f"graph.trace(items={dice.choice((3, 30))})")


def second_run(program: Program, dice: Random, seen: Seen) -> None:
    if program.ends_by_itself:
        program.before.insert(0, "graph.run_to_end()")


def shards(program: Program, dice: Random, seen: Seen) -> None:
    # Shards keep their state in a store, which refuses objects of ordinary classes with an error.
    can_be_stored = not any(re.search(r"own\.(Slotted)?Model", call.arguments) for call in program.nodes.values())
    if program.run == "graph.run_to_end()" and can_be_stored:
        program.run = f"graph.run_to_end(shards={dice.choice((1, 2, 2, 3))})"


def _by_name(*changes: Change) -> dict[str, Change]:
    return {change.__name__: change for change in changes}


NEW_NODES = _by_name(idle_step, later_node, another_branch)
CHANGES = (
    _by_name(pace, batch_sizes, names, empty_subclass, local_variable, trace_before, second_run, shards) | NEW_NODES
)


def _insert(program: Program, edge: tuple[str, str], node: str) -> None:
    place = program.edges.index(edge)
    program.edges[place : place + 1] = [(edge[0], node), (f"{node}.out", edge[1])]


def _reader(program: Program, dice: Random, items: list[Any]) -> str:
    """Add a step that can take these items."""
    steps = [("sw.Map", "lambda item: [item]")]
    if fields := _fields(items):
        steps += [("sw.Select", repr(dice.choice(fields)))] * 2
    if numbers := [name for name in fields if all(re.fullmatch(r"-?\d+(\.\d+)?", str(row[name])) for row in items)]:
        name = dice.choice(numbers)
        is_text = any(isinstance(row[name], str) for row in items)
        if not is_text or (program.family.startswith("own code") and program.reads_csv and name == "v"):
            steps += [("sw.Filter", f"col({name!r}) > 3"), ("sw.Assign", f"new=col({name!r}) + 1")]
            steps += [("sw.Reduce", f"sw.max({name!r})")]
    return program.add("new_step", *dice.choice(steps))


def _fields(items: list[Any]) -> list[str]:
    """Return the fields of rows that all have the same ones."""
    if items and all(type(row) is dict and row.keys() == items[0].keys() for row in items):
        return [*items[0]]
    return []
