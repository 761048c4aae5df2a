"""Hand a destination over to new writers, when its sink moves between one loop and shards, or to other shards.

What a former writer has left is finished when the next run starts: rows after its mark are removed, rows in its
checkpoint are written, and its last file is completed. That can be repeated until a checkpoint without it is saved.
Only then do the new writers add rows, whatever `mode` says.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any

from streamweave_lab.connectors.base.destination import Pending, checked_answer, optional_method
from streamweave_lab.connectors.base.driver.at_once import tell_of_later_rows

if TYPE_CHECKING:
    from streamweave_lab.connectors.base.destination_sink import DestinationSink

MOVED = "moved"
"""The key of a `Handover` in the state of a sink."""
_LENGTHS = "lengths of files"

_Former = dict[str, Any]
"""A former writer: its "state"; its "shard", or None if it was the only one; whether it "appends"; and the sources
before it that are "lost", because they cannot go back."""


def handed_over(
    sink: DestinationSink, states: Mapping[int, Any], before: Sequence[int], after: Sequence[int], lost: Sequence[str]
) -> dict[int, dict[str, Any]]:
    """Return the state of a sink for each of the shards `after` a move. No shards stand for one loop, with the key 0.

    A writer goes on if its files keep their names, and it still writes in the same way.
    """
    homes: dict[int | None, int] = {shard: shard for shard in after} if after[1:] else {None: after[0] if after else 0}
    first = min(homes.values())
    going_on: dict[int, dict[str, Any]] = {}
    left: dict[int, dict[str, list[Any]]] = {shard: {"former": [], "refused": []} for shard in homes.values()}
    for shard, state in states.items():
        own, name = {key: value for key, value in state.items() if key != MOVED}, shard if before[1:] else None
        former = list(state.get(MOVED, {}).get("former", ()))
        if name in homes and own.get("begun") and (after or not sink._can_undo):
            going_on[homes[name]] = own
        elif own:
            former.append({"state": own, "shard": name, "appends": MOVED in state, "lost": list(lost)})
        for each in former:  # the shard that writes the same files next must finish them first
            left[homes.get(each["shard"], first)]["former"].append(each)
        left[first]["refused"] += state.get(MOVED, {}).get("refused", ())
    return {
        shard: going_on.get(shard, {}) | ({MOVED: each} if shard not in going_on or any(each.values()) else {})
        for shard, each in left.items()
    }


def cut_back_to(lengths: Mapping[str, Any], shards: Sequence[int]) -> dict[int, dict[str, Any]]:
    """Return for each shard the state of a sink that returns to what its `_lengths` were. See `handed_over`."""
    former: _Former = {"state": {_LENGTHS: dict(lengths)}, "shard": None, "appends": True, "lost": []}
    return {shard: {MOVED: {"former": [former], "refused": []}} for shard in shards or (0,)}


class Handover:
    """What former writers have left to a sink. Making one lets the sink add to their rows."""

    def __init__(self, sink: DestinationSink, state: Mapping[str, Any]) -> None:
        self._sink, self._mode = sink, getattr(sink, "mode", None)
        self._former: list[_Former] = list(state["former"])
        self._refused: list[Any] = list(state["refused"])
        """The items of their rows that the destination has refused, each with the reason."""
        if sink._can_undo:
            vars(sink)["mode"] = "append"

    def added_to(self, state: dict[str, Any]) -> dict[str, Any]:
        """Return the state of the sink's own writer, with what is left to do."""
        if not self._former and not self._refused and state.get("begun", True):
            return state
        return state | {MOVED: {"former": list(self._former), "refused": list(self._refused)}}

    def check(self) -> None:
        """Raise an exception if a former writer's rows cannot be taken back. This changes nothing."""
        for each in self._former:
            sink, state = self._sink_of(each), each["state"]
            if "first" in state or _LENGTHS in state or sink._was_continued(state.get("writer", "")):
                continue
            if (undoable := sink._undoable(sink.destination())) is not None:
                with closing(undoable):
                    undoable.check(state)

    def finish(self) -> None:
        """Finish the work of the former writers. After an error, the next call does the rest."""
        while self._former:
            each = self._former[0]
            sink, state = self._sink_of(each), each["state"]
            if _LENGTHS in state:
                self._sink._cut_back(state[_LENGTHS])
            elif sink._was_continued(state.get("writer", "")):
                pass
            elif "first" in state:
                self._refused += _write_rest(sink, Pending(**state))
            elif (undoable := sink._undoable(sink.destination())) is not None:
                with closing(undoable):
                    tell_of_later_rows(sink, undoable.go_back(state, keep=bool(each["lost"])), each["lost"])
            del self._former[0]

    def reject(self) -> None:
        """Send the refused items to the port `error`. Call this in a turn of the sink."""
        while self._refused:
            item, why = self._refused.pop(0)
            self._sink.reject(item, ValueError(why))

    def _sink_of(self, former: _Former) -> DestinationSink:
        sink = self._sink._as_it_was_on(former["shard"])
        if sink._can_undo and not former["appends"]:
            vars(sink)["mode"] = self._mode
        return sink


def _write_rest(sink: DestinationSink, pending: Pending) -> list[Any]:
    """Write the rows of a writer's last checkpoint, and end it. Return the refused items, each with the reason."""
    with closing(sink.destination()) as destination:
        restore, layout, end, item = (optional_method(destination, n) for n in ("restore", "layout", "end", "item"))
        if restore is not None:
            restore(pending)
        written = checked_answer(destination, pending, destination.write(pending))
        if end is not None:
            end()
            last = Pending(pending.writer, True, pending.end, [], None)
            destination.write(last if layout is None else last._replace(layout=layout(last)))
        for warning in written.warnings:
            sink.tell("sink.file_changed", warning, "warning")
        rows = [(row, written.refused[number]) for number, row in pending.since(0) if number in written.refused]
        return [[row if item is None else item(row), str(error)] for row, error in rows]
