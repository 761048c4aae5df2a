"""Hand a destination over to new writers, when its sink moves between one loop and shards, or to other shards.

What a former writer has left is finished when the next run starts: rows after its mark are removed, rows in its
checkpoint are written, and its last file is completed. That can be repeated until a checkpoint without it is saved.
Only then do the new writers add rows, whatever `mode` says.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any

from streamweave_lab.connector_base.destination import Pending, checked_answer, optional_method
from streamweave_lab.connector_base.driver.at_once import tell_of_later_rows
from streamweave_lab.connector_base.lineage import GivenUp, generation_of, next_line, writer_in

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.undoable import Undoable

MOVED = "moved"
"""The key of a `Handover` in the state of a sink."""
_GIVEN_UP = "given up"
_LENGTHS = "lengths of files"
"""These stand in the state of a former writer for a return to an older state. Only earlier releases measured files."""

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
    owns = {shard: _own(state) for shard, state in states.items()}
    names = {shard: shard if before[1:] else None for shard in states}
    staying = [shard for shard, own in owns.items() if names[shard] in homes and own.get("begun")]
    writers = writers_in(states.values()) if sink._can_undo else []
    if sink._can_undo and not after:
        staying = []
    elif len(staying) == len(homes) and _newest(writers_in(owns[shard] for shard in staying)) < _newest(writers):
        staying = staying[1:]  # or the writers that end now would seem to come after the next savepoint
    going_on = {homes[names[shard]]: owns[shard] for shard in staying}
    left: dict[int, dict[str, list[Any]]] = {shard: {"former": [], "refused": []} for shard in homes.values()}
    for shard, state in states.items():
        former = list(state.get(MOVED, {}).get("former", ()))
        if owns[shard] and shard not in staying:
            former.append({"state": owns[shard], "shard": names[shard], "appends": MOVED in state, "lost": list(lost)})
        for each in former:
            if not _is_return(each):  # the shard that writes the same files next must finish them first
                left[homes.get(each["shard"], first)]["former"].append(each)
                continue
            for tasks in left.values():
                if each not in tasks["former"]:
                    tasks["former"].insert(0, each)
        left[first]["refused"] += state.get(MOVED, {}).get("refused", ())
    line = {"line": next_line(writers)} if writers else {}
    return {
        shard: going_on.get(shard, {}) | ({MOVED: each | line} if shard not in going_on or any(each.values()) else {})
        for shard, each in left.items()
    }


def taken_back(
    states: Mapping[int, Any], before: Sequence[int], after: Sequence[int], newest: Iterable[Any]
) -> dict[int, dict[str, Any]]:
    """Return for each shard the state of a sink that removes all rows from after `states`. See `handed_over`.

    `newest` are the states that are given up, as far as they are known. `states` must name a writer.
    """
    saved: list[tuple[int | None, dict[str, Any]]] = []
    unfinished: list[_Former] = []
    refused: list[Any] = []
    for shard, state in states.items():
        for each in state.get(MOVED, {}).get("former", ()):
            if not _is_return(each):
                saved.append((each["shard"], each["state"]))
            elif each not in unfinished:
                unfinished.append(each)
        if own := _own(state):
            saved.append((shard if before[1:] else None, own))
        refused += state.get(MOVED, {}).get("refused", ())
    writers = writers_in(states.values())
    line = next_line(writers, writers_in(newest))
    former = [_return({_GIVEN_UP: [saved, writers, line]}), *unfinished]
    shards = after or (0,)
    return {n: {MOVED: {"former": former, "refused": refused if n == shards[0] else [], "line": line}} for n in shards}


def cut_back_to(lengths: Mapping[str, Any], shards: Sequence[int]) -> dict[int, dict[str, Any]]:
    """Return for each shard the state of a sink that returns to the lengths in a savepoint of an earlier release."""
    return {shard: {MOVED: {"former": [_return({_LENGTHS: dict(lengths)})], "refused": []}} for shard in shards or (0,)}


def writers_in(states: Iterable[Any]) -> list[str]:
    """Return the names of the present and former writers in states of a sink; for those without one yet, their line."""
    found = []
    for state in states:
        found.append(writer_in(state) or state.get(MOVED, {}).get("line"))
        found += [writer_in(each["state"]) for each in state.get(MOVED, {}).get("former", ())]
    return sorted(set(filter(None, found)))


def _newest(writers: Iterable[str]) -> int:
    return max(map(generation_of, writers), default=0)


def _own(state: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in state.items() if key != MOVED}


def _return(state: dict[str, Any]) -> _Former:
    return {"state": state, "shard": None, "appends": True, "lost": []}


def _is_return(former: _Former) -> bool:
    return _GIVEN_UP in former["state"] or _LENGTHS in former["state"]


class Handover:
    """What former writers have left to a sink. Making one lets the sink add to their rows."""

    def __init__(self, sink: DestinationSink, state: Mapping[str, Any]) -> None:
        self._sink, self._mode = sink, getattr(sink, "mode", None)
        self._former: list[_Former] = list(state["former"])
        self._refused: list[Any] = list(state["refused"])
        """The items of their rows that the destination has refused, each with the reason."""
        self.line: str = state.get("line", "")
        """How the name of a new writer ends."""
        if sink._can_undo:
            vars(sink)["mode"] = "append"

    @property
    def goes_back(self) -> bool:
        """Whether `finish` removes rows that a newer checkpoint may count on."""
        return any(map(_is_return, self._former))

    def added_to(self, state: dict[str, Any]) -> dict[str, Any]:
        """Return the state of the sink's own writer, with what is left to do."""
        if not self._former and not self._refused and state.get("begun", True):
            return state
        return state | {MOVED: {"former": list(self._former), "refused": list(self._refused), "line": self.line}}

    def check(self) -> None:
        """Raise an exception if a former writer's rows cannot be taken back. This changes nothing."""
        for each in self._former:
            sink, state = self._sink_of(each), each["state"]
            if _GIVEN_UP in state:
                self._check_taking_back(GivenUp(*state[_GIVEN_UP]))
            if "first" in state or _is_return(each) or sink._was_continued(state.get("writer", "")):
                continue
            if (undoable := sink._undoable(sink.destination())) is not None:
                with closing(undoable):
                    undoable.check(state)

    def finish(self) -> None:
        """Finish the work of the former writers. After an error, the next call does the rest."""
        while self._former:
            each = self._former[0]
            sink, state = self._sink_of(each), each["state"]
            if _GIVEN_UP in state:
                self._take_back(GivenUp(*state[_GIVEN_UP]))
            elif _LENGTHS in state:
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

    def _check_taking_back(self, given_up: GivenUp) -> None:
        for shard, state in given_up.states:
            sink = self._sink._as_it_was_on(shard)
            with closing(destination := sink.destination()):
                if "first" not in state:
                    with closing(_undoable_of(sink)) as undoable:
                        undoable.check_taking_back(state)
                elif (restore := optional_method(destination, "restore")) is not None:
                    restore(Pending(**state))

    def _take_back(self, given_up: GivenUp) -> None:
        sink = self._sink
        with closing(_undoable_of(sink)) as undoable:
            taken = undoable.take_back(given_up)
        self._refused += taken.refused
        for why in dict.fromkeys(taken.kept):
            said = f"{sink.name} cannot remove all later rows, because {why}; those that come again are there twice"
            sink.tell("sink.rows_kept", said, "warning")
        tell_of_later_rows(sink, taken.rows, ())

    def _sink_of(self, former: _Former) -> DestinationSink:
        sink = self._sink._as_it_was_on(former["shard"])
        if sink._can_undo and not former["appends"]:
            vars(sink)["mode"] = self._mode
        return sink


def _undoable_of(sink: DestinationSink) -> Undoable:
    undoable = sink._undoable(sink.destination())
    assert undoable is not None  # noqa: S101 - only such sinks are told to take rows back
    return undoable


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
