"""Trace: what `graph.trace()` returns. It finds the item or result that a user means, and shows itself."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Any

from streamweave_lab.engine.tracing.answers import ItemWay, ResultOrigin, origin_of, way_of
from streamweave_lab.engine.tracing.steps import Recording, Step
from streamweave_lab.extras import needing
from streamweave_lab.graph.items.item_fields import fields_or_none
from streamweave_lab.graph.items.redaction import redact_item, show_item
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.operators.reshaping.base import has_keys
from streamweave_lab.showing import how_many, show

_NOT_GIVEN: Any = object()


class Trace:
    """What became of the first items of a graph. Items and results are each numbered from 1, in the order they came.

    ```python
    seconds = sw.Replay("seconds", [1, 7, 12, 3], time=float)
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    trace = sw.Graph("demo", seconds >> tens >> sw.Collect("out")).trace()
    assert trace.follow(3).closed_by.item == 12
    assert trace.why(trace.results["out"][0]).items == [1, 7]
    ```

    It sees only what travels on edges: not a table that a function reads, nor a global variable that it changes.
    """

    def __init__(self, recording: Recording) -> None:
        self._recording = recording

    @property
    def items(self) -> list[Any]:
        """The items of all sources, in the order of their arrival."""
        return [step.item for step in self._recording.items]

    @property
    def results(self) -> dict[str, list[Any]]:
        """By sink: the items that it would have got."""
        results: dict[str, list[Any]] = {sink: [] for sink in self._recording.sinks}
        for end in self._recording.results:
            results[end.node].append(end.step.item)
        return results

    @property
    def failure(self) -> str | None:
        """Why the trace has ended early, as a run would have; None if it has not."""
        return self._recording.failure

    def follow(self, item: Any = _NOT_GIVEN, *, n: int | None = None) -> ItemWay:
        """Return the ports that an item of a source has passed, what it became, and its end.

        Give the item, or some of its fields as a dict, such as `{"id": 17}`, or its number `n`.

        Raises: ValueError unless exactly one item fits.
        """
        steps = self._recording.items
        return way_of(self._recording, steps[self._number("item", dict(enumerate(steps, 1)), item, n) - 1])

    def why(self, result: Any = _NOT_GIVEN, *, n: int | None = None, sink: str | None = None) -> ResultOrigin:
        """Return the items of the sources that made a result, and the item that closed its window.

        Give the result as a sink has it, or some of its fields as a dict, or its number `n`. `sink` says where to look.

        Raises: ValueError unless exactly one result fits.
        """
        recording = self._recording
        if sink is not None and sink not in recording.sinks:
            raise ValueError(f"graph {recording.name!r} has no sink {show(sink)}; it has {', '.join(recording.sinks)}")
        steps = {number: end.step for number, end in enumerate(recording.results, 1) if sink in (None, end.node)}
        return origin_of(recording, self._number("result", steps, result, n))

    def to_pandas(self) -> Any:
        """Return a DataFrame with a row for each item at each port. It has what the graph's `redact` allows.

        The index numbers these steps. `n` is the number of a source's item, `arrived` how many had arrived by then,
        `time` the event time in seconds, and `end` says why an item went no further.
        """
        with needing("to_pandas", "tables"):
            import pandas as pd

        redact = self._recording.texts.redact
        rows = [
            {
                "n": step.n or None,
                "arrived": step.arrival,
                "port": step.port or step.node,
                "time": step.time,
                "item": step.item if redact is show_item else redact_item(redact, step.place, step.item),
                "end": "; ".join(end.text for end in step.ends) or None,
            }
            for step in self._recording.steps
            if step.port or step.n
        ]
        return pd.DataFrame(rows, columns=["n", "arrived", "port", "time", "item", "end"]).astype({"n": "Int64"})

    def __repr__(self) -> str:
        recording = self._recording
        kinds = Counter(kind for step in recording.steps for kind in {end.kind for end in step.ends})
        counts = [how_many(len(recording.items), "item"), how_many(len(recording.results), "result")]
        counts += [f"{kinds[kind]:,} {kind}" for kind in ("late", "partly late", "dropped", "refused") if kinds[kind]]
        lines = [f"Trace of {recording.name}: {', '.join(counts)}."]
        if recording.failure:
            lines.append(f"It ends after item {len(recording.items)}, because {recording.failure}.")
        return "\n".join(lines + recording.notes)

    def _number(self, what: str, steps: Mapping[int, Step], wanted: Any, n: int | None) -> int:
        """Return the number of the item or result that the arguments of `follow` or `why` mean."""
        trace = f"the trace of {self._recording.name}"
        if wanted is _NOT_GIVEN and n is None:
            raise ValueError(f"give the {what}, or its number, as in n=1")
        if n is not None:
            if type(n) is bool or n not in steps:
                numbers = f"from {min(steps):,} to {max(steps):,}" if steps else "none"
                raise ValueError(f"{trace} has no {what} with n={show(n, 80)}; its numbers are {numbers}")
            steps = {n: steps[n]}
        fitting = list(steps) if wanted is _NOT_GIVEN else _fitting(steps, wanted)
        if len({steps[number] for number in fitting}) == 1:  # one step may have reached several sinks
            return fitting[0]
        if fitting:
            some = ", ".join(map(str, fitting[:10])) + ", …" * (len(fitting) > 10)
            raise ValueError(f"{trace} has {len(fitting):,} such {what}s; choose one by its number with n=: {some}")
        raise ValueError(f"{trace} has no such {what}{self._hint(what, steps)}")

    def _hint(self, what: str, steps: Mapping[int, Step]) -> str:
        """Return help for a user whose item or result was not found. That is not quoted, as it is not redacted."""
        recording = self._recording
        hint = ""
        for number, step in steps.items():
            hint = f"; {what} {number} is {recording.shown(step)}, and some fields as a dict are enough"
            break
        if recording.is_cut:
            hint += (
                f". The trace has only the first {how_many(len(recording.items), 'item')}; trace more with items=, or "
                f"others with inputs="
            )
        return hint


def _fitting(steps: Mapping[int, Step], wanted: Any) -> list[int]:
    """Return the numbers of the steps whose items are `wanted` itself; else equal it; else have all its fields."""
    if isinstance(wanted, dict | list) and (same := [n for n, step in steps.items() if step.item is wanted]):
        return same  # only for these, because equal numbers, texts and tuples may be one object by chance
    if equal := [n for n, step in steps.items() if _are_equal(step.item, wanted)]:
        return equal
    fields = dict(wanted) if has_keys(wanted) else None
    return [n for n, step in steps.items() if fields and _has_fields(step.item, fields)]


def _has_fields(item: Any, wanted: Mapping[Any, Any]) -> bool:
    fields = fields_or_none(item) or getattr(item, "__dict__", {})
    return all(name in fields and _are_equal(fields[name], value) for name, value in wanted.items())


def _are_equal(one: Any, other: Any) -> bool:
    """Return whether two values are equal. Missing values are, and so are tuples, lists and dicts that have them."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one.keys() == other.keys() and _has_fields(one, other)
    if isinstance(one, tuple | list) and isinstance(other, tuple | list):
        return len(one) == len(other) and all(map(_are_equal, one, other))
    if is_missing(one) or is_missing(other):
        return is_missing(one) and is_missing(other)
    try:
        return one is other or bool(one == other)
    except (TypeError, ValueError):  # as with an array, whose comparison is neither true nor false
        return False
