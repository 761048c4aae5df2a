"""Trace: what `graph.trace()` returns. It finds the item or result that a user means, and shows itself."""

from __future__ import annotations

import sys
from collections import Counter
from contextlib import closing
from numbers import Integral
from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.tracing.answers import ItemWay, ResultOrigin, SourceItem, origin_of, source_items_of, way_of
from streamweave_lab.engine.tracing.finding import Finder
from streamweave_lab.engine.tracing.steps import TraceRecording, TraceStep
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.extras import if_installed, needing
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.masking.hiding import MASK
from streamweave_lab.helpers.showing import DATES_BEGIN, how_many, some_of
from streamweave_lab.to_jupyter.display import picture_of

if TYPE_CHECKING:
    from os import PathLike
    from pathlib import Path

    from streamweave_lab.to_jupyter.types import TracePicture

_NOT_GIVEN: Any = object()


class Trace:
    """A record of a graph's first items and their results. Both are numbered from 1, in the order they came.

    ```python
    seconds = sw.Replay("seconds", [1, 7, 12, 3], time=float)
    tens = sw.Window("tens", sw.count(), sw.Tumbling("10s"))
    trace = sw.Graph("demo", seconds >> tens >> sw.Collect("out")).trace()
    assert trace.follow(3).closed_by.item == 12
    assert trace.why(trace.results["out"][0]).items == [1, 7]
    ```

    A trace sees only what travels on edges. It does not list the rows of a `Lookup`'s table, or of a table that a
    function reads. It does not notice if a function keeps items in an outer list or dict.

    Texts, pictures and `to_pandas()` show only what the graph's `redact` allows. `items` and `results` are not
    redacted.
    """

    def __init__(self, recording: TraceRecording) -> None:
        self._recording = recording
        self._finders = {
            "item": Finder(dict(enumerate(recording.items, 1))),
            "result": Finder({n: end.step for n, end in enumerate(recording.results, 1)}),
        }

    @property
    def items(self) -> list[Any]:
        """The items of all sources, in the order of their arrival. They are not redacted, like a run's results."""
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

        Give the item, its row of a table, some of its fields as a dict, such as `{"id": 17}`, or its number `n`.

        Raises: ValueError unless exactly one item fits. If several fit, the error lists their numbers.
        """
        if isinstance(item, SourceItem):
            return self.follow(n=item.n)
        return way_of(self._recording, self._recording.items[self._number("item", item, n) - 1])

    def why(self, result: Any = _NOT_GIVEN, *, n: int | None = None) -> ResultOrigin:
        """Return the items of the sources that made a result, and the item that closed its window.

        Give the result as a sink has it, its row of `to_pandas()`, some of its fields as a dict, or its number `n`.
        It may be from another run of the graph. The answer also lists the items that came too late for the result.

        The answer is exact for all built-in nodes, and for your own stateless nodes. If a node of yours may keep state,
        the answer says "at most these" and `is_exact` is False. It then lists all items that the node had received, or
        for a `KeyedStep` all items of the key. The trace assumes that a node keeps state in these cases:

        - The node has an attribute with a list, a dict or another mutable object.
        - The function of a `Map`, `FlatMap`, `Iterate` or `Assign` assigns to a `global` or `nonlocal` name, or the
          function is a method or callable object, and that object changes.
        - That object, or a global container that the node's class refers to, is larger than about 25 kB.

        Raises: ValueError unless exactly one result fits. If several fit, the error lists their numbers.
        """
        return origin_of(self._recording, self._number("result", result, n))

    def to_pandas(self) -> Any:
        """Return a DataFrame with a row for each item at each port, and for each further end that it has there.

        `end` is as in `follow(…).ends`, so `frame[frame.end == "late"]` has the late items, and `reason` explains it.
        `n` is the number of the source's item, unless several have made this one, and `arrived` how many had arrived by
        then. `item` has what the graph's `redact` allows; if the graph has secrets, it is a text without them.
        """
        with needing("to_pandas()", "pandas"):
            import pandas as pd

        recording = self._recording
        rows: list[tuple[Any, ...]] = []
        numbers: dict[TraceStep, int | None] = {}
        for step in recording.steps:
            origins = {step.n} if step.n else {numbers[parent] for parent in step.parents}
            numbers[step] = origins.pop() if len(origins) == 1 else None
            if step.port or step.n:
                cells = (numbers[step], step.arrival, step.port or step.node, step.time, self._allowed(step))
                ends: list[tuple[str, str]] = [(end.kind, end.text) for end in step.ends]
                rows += [cells + end for end in ends or [("", "")]]
        columns = ["n", "arrived", "port", "time", "item", "end", "reason"]
        frame = pd.DataFrame(rows, columns=columns, dtype=object).astype({"n": "Int64", "arrived": int, "time": float})
        if DATES_BEGIN < frame["time"].min() <= frame["time"].max() < pd.Timestamp.max.timestamp():
            frame["time"] = pd.to_datetime(frame["time"], unit="s", utc=True).dt.round("us")
        return frame

    def plot(self, *, beside: Trace | None = None) -> TracePicture:
        """Return the picture of event time against arrival, which a trace also shows as the last line of a cell.

        Its slider plays the arrivals. A click on an item shows its way, and a click on a result its items. `beside` is
        a second trace, which gets the same axes and the same slider. A click on an item then shows its way in both
        traces. A saved notebook keeps a still picture.

        Raises: MissingExtraError without the extra `console`.
        """
        if not isinstance(beside, Trace | None):
            raise TypeError(f"beside= needs a trace, not a {type(beside).__name__}; graph.trace() returns one")
        return picture_of([self] if beside is None else [self, beside], sys._getframe().f_back)

    def save(self, path: str | PathLike[str]) -> Path:
        """Write the picture to one HTML file that needs no kernel and no network. An old file is replaced.

        Returns: the path. Raises: ValueError if the name does not end in .html; OSError; MissingExtraError.
        """
        with closing(self.plot()) as picture:
            return picture.save(path)

    def _repr_mimebundle_(self, **_: Any) -> Any:
        with if_installed():
            return self.plot()._repr_mimebundle_()
        return {"text/plain": repr(self)}  # type: ignore[unreachable]  # mypy does not know that the block can be left

    def __repr__(self) -> str:
        recording = self._recording
        kinds = Counter[str](kind for step in recording.steps for kind in {end.kind for end in step.ends})
        counts = [how_many(len(recording.items), "item"), how_many(len(recording.results), "result")]
        if len(recording.sinks) > 1:
            counts[1] += f" ({', '.join(f'{len(items):,} at {sink}' for sink, items in self.results.items())})"
        kinds["left out"] = kinds["dropped"]  # elsewhere "dropped" means lost, but programs compare `ends` with it
        counts += [f"{kinds[kind]:,} {kind}" for kind in ("late", "partly late", "left out", "refused") if kinds[kind]]
        lines = [f"Trace of {recording.name}: {', '.join(counts)}."]
        late_steps = (step for step in recording.steps if any("late" in end.kind for end in step.ends))
        if late := [step.n for step in source_items_of(late_steps)]:
            noun = "item" if len(late) == 1 else "items"
            lines.append(f"Late: {noun} {some_of(late)}; follow(n={late[0]}) says why.")
        if recording.failure:
            lines.append(f"It ends after item {len(recording.items)}, because {recording.failure}.")
        return "\n".join(lines + recording.notes)

    def _allowed(self, step: TraceStep) -> Any:
        texts = self._recording.texts
        if texts.secrets.any or MASK in self._recording.shown(step):
            return self._recording.shown(step)
        return step.item if texts.redact is show_item else texts.value(step.place, step.item)

    def _number(self, what: str, wanted: Any, n: Any) -> int:
        """Return the number of the "item" or "result" that the arguments of `follow` or `why` mean."""
        finder, trace = self._finders[what], f"the trace of {self._recording.name}"
        if (wanted is _NOT_GIVEN) == (n is None):
            raise ValueError(f"give either the {what} or its number, as in n=1")
        if n is not None:
            if type(n) is not bool and isinstance(n, Integral) and int(n) in finder.steps:
                return int(n)
            numbers = f"they are numbered from 1 to {len(finder.steps):,}" if finder.steps else "it has none"
            raise ValueError(f"{trace} has no {what} with this n; {numbers}{self._beyond()}")
        fitting = finder.numbers(wanted)
        if not fitting:
            raise ValueError(f"{trace} has no such {what}{self._hint(what, wanted)}")
        if len({finder.steps[each] for each in fitting}) > 1:  # one step may have reached several sinks
            raise ValueError(
                f"{trace} has {len(fitting):,} such {what}s, with the numbers {self._placed(what, fitting)}; "
                f"give only one of these, as in n={fitting[0]}"
            )
        return fitting[0]

    def _hint(self, what: str, wanted: Any) -> str:
        """Return help for a user whose item or result was not found. That is not quoted, as it is not redacted."""
        finder = self._finders[what]
        if what == "result" and self._finders["item"].numbers(wanted):
            return "; that is an item of a source, so give it to .follow()"
        if what == "item" and self._finders["result"].numbers(wanted):
            return "; that is a result, so give it to .why()"
        if not finder.steps:
            return f"; it has no {what}s at all{self._beyond()}"
        example = self._recording.shown(finder.steps[1])
        return f"{self._beyond()}. Give fields as a dict, or a number, as in n=1; {what} 1 is {example}"

    def _placed(self, what: str, numbers: list[int]) -> str:
        """Return the numbers of items or results, by their sources or sinks if these differ."""
        places = self._recording.items if what == "item" else self._recording.results
        by_node = grouped((places[n - 1].node, n) for n in numbers)
        if len(by_node) == 1:
            return some_of(numbers)
        return ", ".join(f"{some_of(own)} ({node})" for node, own in by_node.items())

    def _beyond(self) -> str:
        """Return what to do if the wanted item or result may come after the end of the trace."""
        recording = self._recording
        count = how_many(len(recording.items), "item")
        if recording.failure:
            return f". The trace ends after {count}, because {recording.failure}"
        if recording.is_cut:
            return f". The trace has only the first {count}; trace more with items=, or others with inputs="
        return ""
