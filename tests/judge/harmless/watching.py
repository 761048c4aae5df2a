"""Run a program, and note what each port sends and what the run says about itself.

A sink or a tap would itself be a change: it can alter the types of CSV cells, end columns, and keep nodes from being
fused. So the items are noted where they enter a channel, of which neither the graph nor the engine knows.
"""

from __future__ import annotations

import asyncio
import re
import warnings
from collections import defaultdict, deque
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, suppress
from dataclasses import dataclass, field, fields, is_dataclass
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any, NamedTuple
from unittest.mock import patch

import streamweave_lab as sw
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.runners.source import SourceRunner
from streamweave_lab.errors import RunFailedError, StreamweaveError
from streamweave_lab.graph.on_columns import InColumns, as_rows
from streamweave_lab.runbooks.diagnose import Observations, judge
from streamweave_lab.status.explain import explain
from streamweave_lab.testing.loop import run_virtual
from tests.judge.harmless import own_code
from tests.judge.harmless.program import Program
from tests.judge.ways import BATCH_SIZES, FEWEST_ROWS, IMPORTS

_SERVED_SECONDS = 90
_ABOUT_THE_SETUP = ("format", "spread")
"""Questions of `explain` whose answers describe how the graph is run, and no trouble."""


class Said(NamedTuple):
    """One part of a diagnosis, without its wording."""

    where: str
    what: str
    node: str | None


@dataclass
class Seen:
    """Nodes and ports go by their variables."""

    sent: dict[str, list[tuple[Any, float | None]]] = field(default_factory=dict)
    """The items of each port with their event times, and those that each sink has in the end."""
    counts: dict[str, int] = field(default_factory=dict)
    """How many items each port has sent. Between fused nodes only this is known, and `sent` lacks the port."""
    in_columns: set[str] = field(default_factory=set)
    said: dict[Said, str] = field(default_factory=dict)
    """The diagnosis, with the sentences of each part, one in a line."""
    guessed: set[str] = field(default_factory=set)
    """The columns whose guessed types the Status and `explain()` name."""
    has_failed: bool = False

    def items(self, port: str) -> list[Any]:
        return [item for item, _ in self.sent.get(port, ())]

    @property
    def has_trouble(self) -> bool:
        return self.has_failed or any(each.where == "event" for each in self.said)


def watch(program: Program, inputs: dict[str, Any]) -> Seen:
    seen, variables = Seen(), {call.name: variable for variable, call in program.nodes.items()}
    with (
        TemporaryDirectory() as folder,
        _engine_for(program),
        warnings.catch_warnings(action="ignore"),  # the events and losses have the same
        redirect_stderr(StringIO()),
    ):
        names = {**inputs, "own": own_code, "serve": serve, "store": Path(folder, "state.db"), "__name__": "judged"}
        try:
            exec(IMPORTS + "\n".join(program.drawing()), names)
            for statement in program.before:
                with suppress(RunFailedError):
                    exec(statement, names)
            with _noting_batches() as batches:
                run = eval(program.run, names)
        except RunFailedError as failed:
            said = Said("failure", type(failed.error).__name__, variables.get(failed.node))
            return Seen(said={said: str(failed)}, has_failed=True)
        except (StreamweaveError, TypeError, ValueError) as error:
            return Seen(said={Said("refusal", type(error).__name__, None): str(error)}, has_failed=True)
        for said, sentence in _diagnosis(run.status()):
            by_variable = said._replace(node=variables.get(said.node, said.node))
            seen.said[by_variable] = f"{seen.said.get(by_variable, '')}\n{sentence}".lstrip()
        for node in run.status().nodes:
            seen.guessed.update(re.findall(r"(\w+): \w+", (node.detected_format or {}).get("types", "")))
        if program.ends_by_itself:  # how far a service has come depends on the clock
            _note_ports(seen, batches, variables)
            _note_sinks(seen, run, program)
    return seen


def serve(graph: sw.Graph, **options: Any) -> Any:
    """Run a graph that never ends for a while in virtual time. Return something whose `status()` is of that moment."""

    async def look() -> sw.Status:
        run = graph.start(**options)
        try:
            await asyncio.sleep(_SERVED_SECONDS)
            return run.status()
        finally:
            await run.stop()

    status = run_virtual(look())
    return SimpleNamespace(status=lambda: status)


def _diagnosis(status: sw.Status) -> Iterator[tuple[Said, str]]:
    for event in status.events:
        if event.level != "info":
            yield Said("event", event.event, event.node), event.message
    for loss in status.losses:
        yield Said("loss", f"{loss.items} {loss.cause}", loss.place), loss.advice
    for cause, reason in zip(status.causes, status.reasons, strict=True):
        yield Said("not ready", cause, None), reason
    for each in explain(status).explanations:
        if each.question not in _ABOUT_THE_SETUP:
            yield Said("explain", f"{each.question}: {each.facts.get('cause')}", each.facts.get("node")), each.sentence
    for finding in judge(Observations(status.taken_at, status, patience=0)).findings:
        yield Said("diagnose", finding.cause.value, finding.node), finding.evidence[0]


@contextmanager
def _engine_for(program: Program) -> Iterator[None]:
    constants = dict.fromkeys(BATCH_SIZES, program.batch)
    if program.has_small_columns:
        constants |= dict.fromkeys(FEWEST_ROWS, 1)
    step = SourceRunner.step

    def slow_step(runner: SourceRunner) -> int:
        runner.limit = 1
        if count := step(runner):
            runner._wait(program.pause)
        return count

    with ExitStack() as patches:
        for name, value in constants.items():
            patches.enter_context(patch(f"streamweave_lab.{name}", value))
        if program.pause:
            patches.enter_context(patch.object(SourceRunner, "step", slow_step))
        yield


@contextmanager
def _noting_batches() -> Iterator[dict[Channel, list[sw.Batch]]]:
    """Copy rows at once, because they may change. Columns do not, and making rows of them now could cause warnings."""
    batches, put = defaultdict(list), Channel.put

    def noting(channel: Channel, entry: Any) -> None:
        noted = batches[channel]
        if isinstance(entry, sw.Batch) and isinstance(entry.items, InColumns):
            noted.append(sw.Batch(entry.items, entry.times))
        elif isinstance(entry, sw.Batch):
            noted.append(sw.Batch([*map(_copied, entry.items)], entry.times and [*entry.times]))
        put(channel, entry)

    with patch.object(Channel, "put", noting):
        yield batches


def _note_ports(seen: Seen, batches: dict[Channel, list[sw.Batch]], variables: dict[str, str]) -> None:
    """All edges of a port carry the same, so one stands for them. It has a channel on each shard."""
    for source, target in {channel.source: channel.target for channel in batches}.items():
        name, _, output = source.rpartition(".")
        if name not in variables:  # a hidden node between shards
            continue
        port, sent = f"{variables[name]}.{output}", []
        channels = [each for each in batches if (each.source, each.target) == (source, target)]
        for batch in (batch for channel in channels for batch in batches[channel]):
            rows = as_rows(batch)
            if rows is not batch:
                seen.in_columns.add(port)
                rows.items = [*map(_copied, rows.items)]
            times = [None] * len(rows) if rows.times is None else map(float, rows.times)
            sent += zip(rows.items, times, strict=True)
        seen.counts[port] = sum(channel.sent for channel in channels)
        if len(sent) >= seen.counts[port]:
            seen.sent[port] = sent


def _note_sinks(seen: Seen, run: Any, program: Program) -> None:
    for variable, call in program.nodes.items():
        if call.kind in ("sw.Collect", "sw.Latest"):
            items = run[call.name].items
            items = items.values() if isinstance(items, dict) else items
            seen.sent[variable] = [(_copied(item), None) for item in items]
            seen.counts[variable] = len(items)


def _copied(value: Any) -> Any:
    """Return a value as it is now. Other containers than dicts become tuples that begin with the name of their type."""
    if isinstance(value, dict):
        return {name: _copied(part) for name, part in value.items()}
    if isinstance(value, list | tuple | deque):
        parts = value
    elif isinstance(value, sw.Failure):  # it has the node's name too
        parts = (value.item, type(value.error).__name__, value.time)
    elif isinstance(value, own_code.Model | own_code.SlottedModel):
        parts = value.rows
    elif is_dataclass(value):
        parts = [getattr(value, each.name) for each in fields(value)]
    else:
        return value
    return (type(value).__name__, *map(_copied, parts))
