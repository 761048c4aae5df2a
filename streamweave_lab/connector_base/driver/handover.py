"""Hand the output of a sink over to new writers, when a run resumes on other shards or goes back to an old state.

A *writer* is the sink on one shard (a copy of the graph in a cluster) or on a single event loop. It has a name and its
own state. A writer that cannot continue becomes a *former writer*, and may have left work: rows from after its
checkpoint must be removed, rows in its checkpoint written, and its last file completed. This happens in two stages:

1. Before the next run, `handed_over` or `taken_back` rewrites the saved states. The state of each new writer gets

       "moved": {"former": [writers to finish], "refused": [items for the port error], "line": "end of new names"}

2. When that run starts, a `SinkHandover` does this work. That can be repeated, until a checkpoint without it is saved.
   Only then do the new writers add rows. They append, whatever the sink's `mode` says.

A sink with `_can_undo`, such as a file or a table, has an `Undoable`: an object that can remove rows again. Its
writers' names end in a *line* with a rising generation number, by which a rollback knows who wrote after a state.

A writer works in one of two ways. Either it numbers its rows, keeps them in its state (a `Pending`), and writes them
after the checkpoint is committed. Or it writes them *at once*, and its state says only how much it has written.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from typing import TYPE_CHECKING, Any, cast

from streamweave_lab.connector_base.destination import Gone, Pending, checked_answer, is_ahead, optional_method
from streamweave_lab.connector_base.driver.at_once import tell_of_later_rows
from streamweave_lab.connector_base.driver.gone_rows import look_for_rows
from streamweave_lab.connector_base.lineage import GivenUp, TakenBack, generation_of, next_line, writer_in

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink
    from streamweave_lab.connector_base.undoable import Undoable

MOVED = "moved"
"""The key of a `SinkHandover` in the state of a sink."""
_GIVEN_UP = "given up"
"""The key of a *rollback*: an entry among the former writers that removes all rows from after an older state."""
_LENGTHS = "lengths of files"
"""The key of a rollback to a savepoint of an earlier release, which had saved the length of each file."""

_Former = dict[str, Any]
"""A former writer or a rollback, with these keys:

- "state": the writer's snapshot. It has numbered rows (a `Pending`), or else says how much was written at once.
- "shard": the writer's shard, which is a part of its files' names; None if it was the only writer.
- "appends": whether it had taken over from others itself, and so ignored the sink's `mode`.
- "lost": the sources before the sink that cannot send their items again. If there are some, later rows are kept.
"""


def handed_over(
    sink: DestinationSink,
    states: Mapping[int, Any],
    before: Sequence[int],
    after: Sequence[int],
    unreplayable_sources: Sequence[str],
) -> dict[int, dict[str, Any]]:
    """Return the new state of a sink by shard, when it moves from the shards `before` to the shards `after`.

    `states` are the sink's old states by shard. An empty list of shards stands for a single event loop, whose state has
    the key 0. `unreplayable_sources` names the sources before the sink that cannot send their items again.
    """
    # A writer's *label* is the shard number in the names of its files; None if it is the only writer.
    old_labels = {shard: shard if len(before) > 1 else None for shard in states}
    new_shard_by_label = _shards_by_label(after)
    first_shard = min(new_shard_by_label.values())
    own_states = {shard: _without_handover(state) for shard, state in states.items()}
    writers = writers_in(states.values()) if sink._can_undo else []

    # A writer continues if its files keep their names, and it still writes in the same way. "begun" says that it
    # numbers its rows, and has written some.
    continuing = [
        shard for shard, own in own_states.items() if old_labels[shard] in new_shard_by_label and own.get("begun")
    ]
    if sink._can_undo and not after:  # on one event loop, such a sink writes at once instead of after commits
        continuing = []
    elif len(continuing) == len(new_shard_by_label):  # no shard gets a new writer
        continuing_writers = writers_in(own_states[shard] for shard in continuing)
        if _newest_generation(continuing_writers) < _newest_generation(writers):
            # A writer that ends now has the highest generation. After the next savepoint, a rollback would take it for
            # a later writer. So one of the continuing writers starts anew, with a still higher generation.
            continuing = continuing[1:]

    work: dict[int, dict[str, Any]] = {shard: {"former": [], "refused": []} for shard in new_shard_by_label.values()}
    for shard, state in states.items():
        formers = _formers_in(state)
        if own_states[shard] and shard not in continuing:
            formers.append(
                {
                    "state": own_states[shard],
                    "shard": old_labels[shard],
                    "appends": MOVED in state,
                    "lost": list(unreplayable_sources),
                }
            )
        for former in formers:
            if _is_rollback(former):  # every shard does that, before all else
                for tasks in work.values():
                    if former not in tasks["former"]:
                        tasks["former"].insert(0, former)
            else:  # the shard that writes the same files next must finish them first
                work[new_shard_by_label.get(former["shard"], first_shard)]["former"].append(former)
        work[first_shard]["refused"] += _refused_in(state)

    continued_states = {new_shard_by_label[old_labels[shard]]: own_states[shard] for shard in continuing}
    line = {"line": next_line(writers)} if writers else {}
    new_states = {}
    for shard, tasks in work.items():
        new_states[shard] = dict(continued_states.get(shard, {}))
        if shard not in continued_states or tasks["former"] or tasks["refused"]:
            new_states[shard][MOVED] = tasks | line
    return new_states


def taken_back(
    states: Mapping[int, Any], before: Sequence[int], after: Sequence[int], newest: Iterable[Any]
) -> dict[int, dict[str, Any]]:
    """Return the new state of a sink by shard, with a rollback that removes all rows from after `states`.

    `states` were saved on the shards `before`, and must name a writer. The next run has the shards `after`. `newest`
    are the later states that are given up, as far as they are known.
    """
    saved: list[tuple[int | None, dict[str, Any]]] = []
    unfinished_rollbacks: list[_Former] = []
    refused: list[Any] = []
    for shard, state in states.items():
        for former in _formers_in(state):
            if not _is_rollback(former):
                saved.append((former["shard"], former["state"]))
            elif former not in unfinished_rollbacks:
                unfinished_rollbacks.append(former)
        if own := _without_handover(state):
            saved.append((shard if len(before) > 1 else None, own))
        refused += _refused_in(state)
    writers = writers_in(states.values())
    line = next_line(writers, writers_in(newest))
    # The fields of a `GivenUp`: the (label, state) pairs to return to, their writers, and the line of the new writers.
    rollbacks = [_rollback({_GIVEN_UP: [saved, writers, line]}), *unfinished_rollbacks]
    shards = after or (0,)
    return {
        shard: {MOVED: {"former": rollbacks, "refused": refused if shard == shards[0] else [], "line": line}}
        for shard in shards
    }


def with_new_writer(sink: DestinationSink, state: Any, label: int | None, *, keeps_rows: bool) -> Any:
    """Return the state of a sink on one shard with its writer ended, because the store has lost later commits.

    `label` is the shard; None for an only writer. A sink that can undo removes its later rows, unless it `keeps_rows`.
    """
    own = _without_handover(state or {})
    if not _has_numbered_rows(own):
        return state
    former: _Former = {"state": own, "shard": label, "appends": MOVED in state, "lost": []}
    given_up = GivenUp.of_one_writer(label, own, keeps_rows=keeps_rows)
    line = given_up.line if sink._can_undo else ""
    if sink._can_undo:
        former = _rollback({_GIVEN_UP: list(given_up)})
    owes_mode = not own["begun"] and (MOVED not in state or state[MOVED].get("owes mode", False))
    work = {"former": [*_formers_in(state), former], "refused": _refused_in(state), "line": line}
    return {MOVED: work | {"owes mode": owes_mode, "lost commits": True}}


def cut_back_to(lengths: Mapping[str, Any], shards: Sequence[int]) -> dict[int, dict[str, Any]]:
    """Return the new state of a sink by shard, with a rollback to the file lengths that an old release has saved."""
    shards = shards or (0,)
    return {shard: {MOVED: {"former": [_rollback({_LENGTHS: dict(lengths)})], "refused": []}} for shard in shards}


def writers_in(states: Iterable[Any]) -> list[str]:
    """Return the names of the present and former writers in a sink's states. One without a name gives its "line"."""
    names = []
    for state in states:
        names.append(writer_in(state) or state.get(MOVED, {}).get("line"))
        names += [writer_in(former["state"]) for former in _formers_in(state)]
    return sorted(set(filter(None, names)))


def states_of_writers(state: Mapping[str, Any]) -> list[Any]:
    """Return the snapshots of the present and former writers in a sink's state, also those to which it goes back."""
    states = [_without_handover(state)]
    for former in _formers_in(state):
        if _GIVEN_UP in former["state"]:
            states += [saved for _, saved in GivenUp(*former["state"][_GIVEN_UP]).states]
        else:
            states.append(former["state"])
    return [each for each in states if each]


def _shards_by_label(shards: Sequence[int]) -> dict[int | None, int]:
    """Return each shard by the label in its files' names: its own number, or None if it is the only writer."""
    if len(shards) > 1:
        return {shard: shard for shard in shards}
    return {None: shards[0] if shards else 0}


def _newest_generation(writers: Iterable[str]) -> int:
    """Return the highest generation in these names. Each handover gives its new writers a higher one."""
    return max(map(generation_of, writers), default=0)


def _without_handover(state: Mapping[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in state.items() if key != MOVED}


def _formers_in(state: Mapping[str, Any]) -> list[_Former]:
    return list(state.get(MOVED, {}).get("former", ()))


def _refused_in(state: Mapping[str, Any]) -> list[Any]:
    return list(state.get(MOVED, {}).get("refused", ()))


def _has_numbered_rows(state: Mapping[str, Any]) -> bool:
    """Return whether a writer's snapshot is a `Pending`. Otherwise it says how much was written at once."""
    return "first" in state


def _rollback(state: dict[str, Any]) -> _Former:
    """Wrap the description of a rollback in the form of a former writer, so that both fit in one list."""
    return {"state": state, "shard": None, "appends": True, "lost": []}


def _is_rollback(former: _Former) -> bool:
    return _GIVEN_UP in former["state"] or _LENGTHS in former["state"]


class SinkHandover:
    """The work that former writers have left to a sink. Making one sets the sink's `mode` to "append"."""

    def __init__(self, sink: DestinationSink, state: Mapping[str, Any]) -> None:
        self._sink = sink
        self._original_mode = getattr(sink, "mode", None)
        self._former: list[_Former] = list(state["former"])
        self._refused: list[Any] = list(state["refused"])
        """[item, reason] for each row of a former writer that the destination has refused."""
        self.line: str = state.get("line", "")
        """How the name of a new writer ends."""
        self.saved = state
        """May also say that the store has "lost commits", and that the sink "owes mode": it has yet to apply it."""
        must_replace = state.get("owes mode") and str(self._original_mode).startswith("replace")
        if sink._can_undo and not must_replace:
            vars(sink)["mode"] = "append"  # only sinks that can undo have a mode

    @property
    def goes_back(self) -> bool:
        """Whether there is a rollback, so that `finish` removes rows that a newer checkpoint may count on."""
        return any(map(_is_rollback, self._former))

    @property
    def rollbacks(self) -> list[GivenUp]:
        """The rollbacks that are this shard's job, if one shard can do them for all."""
        states = [former["state"] for former in self._former]
        return [GivenUp(*state[_GIVEN_UP]) for state in states if _GIVEN_UP in state and self._answers_for_rollbacks]

    @property
    def _answers_for_rollbacks(self) -> bool:
        """All shards get a rollback, unless it is of one shard's lost commits. The first one answers for it."""
        placement = self._sink._placement
        is_first_shard = placement is None or placement.shard == min(placement.shards, default=placement.shard)
        return is_first_shard or bool(self.saved.get("lost commits"))

    def added_to(self, state: dict[str, Any]) -> dict[str, Any]:
        """Return the state of the sink's own writer, with what is left to do."""
        is_done = not self._former and not self._refused
        if is_done and state.get("begun", True):  # until its first write, a writer must remember to append
            return state
        left = {"former": list(self._former), "refused": list(self._refused), "line": self.line}
        return state | {MOVED: {**self.saved, **left}}

    def rows_gone(self) -> list[Gone | None]:
        """Return for each former writer what the output lacks of its rows. This changes nothing."""
        return [_rows_gone(sink, state) for sink, state in self._former_writers()]

    def give_up_gone_rows(self) -> None:
        """Prepare the output for finishing the former writers without the rows that are gone."""
        for sink, state in self._former_writers():
            sink._give_up_gone_rows(state)

    def _former_writers(self) -> list[tuple[DestinationSink, dict[str, Any]]]:
        """Return the sink as it was for each former writer that is this shard's job, and its state."""
        writers: list[tuple[int | None, dict[str, Any]]] = []
        for former in self._former:
            state = former["state"]
            if _GIVEN_UP in state and self._answers_for_rollbacks:
                writers += GivenUp(*state[_GIVEN_UP]).states
            elif not _is_rollback(former):
                writers.append((former["shard"], state))
        return [(self._sink._as_it_was_on(shard), state) for shard, state in writers]

    def check(self) -> None:
        """Raise an exception if a former writer's rows cannot be taken back. This changes nothing."""
        for former in self._former:
            sink, state = self._sink_of(former), former["state"]
            if _GIVEN_UP in state:
                self._check_taking_back(GivenUp(*state[_GIVEN_UP]))
            # Only rows that were written at once may have to go. `_was_continued`: an earlier start has done that.
            if _has_numbered_rows(state) or _is_rollback(former) or sink._was_continued(state.get("writer", "")):
                continue
            if (undoable := sink._undoable(sink.destination())) is not None:
                with closing(undoable):
                    undoable.check(state)  # raises an exception if `go_back` would fail

    def finish(self) -> None:
        """Finish the work of the former writers. After an error, the next call does the rest."""
        while self._former:
            former = self._former[0]
            sink, state = self._sink_of(former), former["state"]
            if _GIVEN_UP in state:
                self._take_back(GivenUp(*state[_GIVEN_UP]))
            elif _LENGTHS in state:
                self._sink._cut_back(state[_LENGTHS])  # truncates the files
            elif sink._was_continued(state.get("writer", "")):
                pass  # an earlier start has finished this writer already
            elif _has_numbered_rows(state):
                self._finish_writer(sink, former)
            elif (undoable := sink._undoable(sink.destination())) is not None:
                with closing(undoable):
                    # Remove the rows from after its checkpoint, unless some could not come again.
                    later_rows = undoable.go_back(state, keep=bool(former["lost"]))
                    tell_of_later_rows(sink, later_rows, former["lost"])
            del self._former[0]

    def reject(self) -> None:
        """Send the refused items to the port `error`. Call this only from a hook of the sink."""
        while self._refused:
            item, why = self._refused.pop(0)
            self._sink.reject(item, ValueError(why))

    def _finish_writer(self, sink: DestinationSink, former: _Former) -> None:
        """End a writer that numbers its rows. If the store has lost its last commits, their rows stay."""
        pending = Pending(**former["state"])
        if sink._stages_files:
            if cast(Any, sink.destination()).settle(former["state"]) and sink._removes_rows():
                self._tell_of_lost_commits()
            return
        with closing(sink.destination()) as destination:
            has_later_rows = not sink._is_being_finished(pending) and is_ahead(destination, pending)
        if has_later_rows:
            self._tell_of_lost_commits()
        if has_later_rows and sink._can_undo:  # its last file has more rows than `pending` knows
            self._take_back(GivenUp.of_one_writer(former["shard"], former["state"], keeps_rows=True))
        else:
            sink._note_finishing(pending)
            self._refused += _write_last_rows(sink, pending)

    def _tell_of_lost_commits(self) -> None:
        text = f"{self._sink.name} keeps the rows of commits that the store has lost, so they may be there twice"
        self._sink.tell("sink.rows_kept", text, "warning")

    def _check_taking_back(self, given_up: GivenUp) -> None:
        """Raise an exception if the destination cannot return to the states of a rollback."""
        for shard, state in given_up.states:
            sink = self._sink._as_it_was_on(shard)
            with closing(destination := sink.destination()):
                if not _has_numbered_rows(state):
                    with closing(_undoable_of(sink)) as undoable:
                        undoable.check_taking_back(state)
                elif (restore := optional_method(destination, "restore")) is not None:
                    restore(Pending(**state))

    def _take_back(self, given_up: GivenUp) -> None:
        """Do a rollback, and report how many rows were removed, and why some are left."""
        sink = self._sink
        if not sink._stages_files:
            with closing(_undoable_of(sink)) as undoable:
                taken = undoable.take_back(given_up)
            self._refused += taken.refused
            tell_of_rollback(sink, taken)
        elif self._answers_for_rollbacks:  # the files of new writers have other names, so the others need not wait
            taken = cast(Any, sink.destination()).take_back(given_up)
            tell_of_rollback(sink, TakenBack(0) if given_up.keeps_rows else taken)

    def _sink_of(self, former: _Former) -> DestinationSink:
        """Return a copy of the sink with the file names and the mode of a former writer."""
        sink = self._sink._as_it_was_on(former["shard"])
        if sink._can_undo and not former["appends"]:
            vars(sink)["mode"] = self._original_mode
        return sink


def tell_of_rollback(sink: DestinationSink, taken: TakenBack) -> None:
    """Report how many rows a rollback has removed, and why some are left."""
    for why in dict.fromkeys(taken.kept):
        text = f"{sink.name} cannot remove all later rows, because {why}; those that come again are there twice"
        sink.tell("sink.rows_kept", text, "warning")
    tell_of_later_rows(sink, taken.rows, ())


def _undoable_of(sink: DestinationSink) -> Undoable:
    undoable = sink._undoable(sink.destination())
    assert undoable is not None  # noqa: S101 - only sinks with an Undoable get a rollback
    return undoable


def _rows_gone(sink: DestinationSink, state: Mapping[str, Any]) -> Gone | None:
    destination = sink.destination()
    undoable = None if _has_numbered_rows(state) else sink._undoable(destination)
    with closing(undoable or destination):
        return look_for_rows(destination, undoable, state)


def _write_last_rows(sink: DestinationSink, pending: Pending) -> list[Any]:
    """Write the rows of a writer's last checkpoint, and end it. Return the refused items, each with the reason."""
    with closing(sink.destination()) as destination:
        restore = optional_method(destination, "restore")
        layout = optional_method(destination, "layout")
        end = optional_method(destination, "end")
        item_of_row = optional_method(destination, "item")
        if restore is not None:
            restore(pending)
        written = checked_answer(destination, pending, destination.write(pending))  # has `warnings` and `refused`
        if end is not None:
            end()
            # One more write, without rows, completes the output.
            last = Pending(pending.writer, begun=True, first=pending.end, rows=[], layout=None)
            destination.write(last if layout is None else last._replace(layout=layout(last)))
        for warning in written.warnings:
            sink.tell("sink.file_changed", warning, "warning")
        refused = [(row, written.refused[number]) for number, row in pending.since(0) if number in written.refused]
        return [[row if item_of_row is None else item_of_row(row), str(error)] for row, error in refused]
