"""Name the writers of a sink so that a rollback to an old state can find all rows that were written after it.

A *writer* is a sink in one run, or on one shard of a run; files and tables record which writer has added which rows. A
resumed run keeps the name. But when a sink moves to other shards or is rolled back, it gets new writers:

    a first writer    <32 random hex digits>
    a later writer    <12 random hex digits>_<root>_<generation>

The *root* is the first 16 digits of a first writer's name, and is the same for all that continue its work. The
*generation* is a number that is higher after each move. Together they are the *line*, "<root>_<generation>". So the
names alone say which writers came after a state, even if the checkpoints since then are gone.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple
from uuid import uuid4

from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink

_ROOT_LENGTH = 16


def writer_in(state: Mapping[str, Any]) -> str:
    """Return the name of the writer that has saved a state; "" if it has none. Some sinks store it as "run"."""
    return str(state.get("writer") or state.get("run") or "")


def root_of(writer: str) -> str:
    """Return the root in a writer's name, or in a line."""
    return writer.split("_")[-2] if "_" in writer else writer[:_ROOT_LENGTH]


def generation_of(writer: str) -> int:
    """Return the generation in a writer's name, or in a line; 0 for a first writer."""
    return int(writer.rpartition("_")[2]) if "_" in writer else 0


def next_line(writers: Sequence[str], given_up: Iterable[str] = ()) -> str:
    """Return the line of the writers that continue `writers`. `given_up` are later writers, now rolled back."""
    highest = max(map(generation_of, (*writers, *given_up)))
    # There may be later writers that are not known. The time in milliseconds is higher than their generations too.
    generation = max(highest + 1, int(SYSTEM_CLOCK.wall() * 1000))
    root = min(map(root_of, writers))  # if there are several roots, always choose the same one
    return f"{root}_{generation}"


def new_writer(sink: DestinationSink) -> str:
    """Return the name for a writer of `sink` that has no checkpoint yet."""
    # A sink has a handover if it continues the work of other writers.
    line = "" if sink._handover is None else sink._handover.line
    return writer_of_line(line) if line else uuid4().hex


def writer_of_line(line: str) -> str:
    """Return a new name for a later writer."""
    return f"{uuid4().hex[:12]}_{line}"


def may_go_back(sink: DestinationSink) -> bool:
    """Return whether the sink's run saves checkpoints that outlast it, so that it may be rolled back one day."""
    run = sink._link  # None outside a run
    return run is not None and run.has_store and not run.is_temporary


class GivenUp(NamedTuple):
    """Describes a rollback. All rows from after a saved state are given up, whichever writer has added them."""

    states: Sequence[tuple[int | None, dict[str, Any]]]
    """The state to return to: (shard, snapshot) for each of its writers. The shard is None for an only writer."""
    writers: Sequence[str]
    """The names of the writers in `states`. A writer that had no name yet is listed by its line."""
    line: str
    """The line of the writers that begin after the rollback. Their rows stay."""
    keeps_rows: bool = False
    """Whether the shards in `states` are only stopped, because their later rows would not come again."""

    @classmethod
    def of_one_writer(
        cls, shard: int | None, state: dict[str, Any], *, keeps_rows: bool, is_alone: bool = False
    ) -> GivenUp:
        """Return a rollback of the writer that has saved `state`. Unless it `is_alone`, other shards write on."""
        writer = state["writer"]
        line = next_line([writer])
        # With the new line among the saved writers, no writer of another shard counts as a later one.
        return cls([(shard, state)], [writer] if is_alone else [writer, line], line, keeps_rows)

    def is_ours(self, writer: str) -> bool:
        """Return whether a writer has the same root as the saved ones. Otherwise it is of an unrelated run."""
        return root_of(writer) in map(root_of, self.writers)

    def is_present(self, writer: str) -> bool:
        """Return whether a writer began after the rollback."""
        return self.is_ours(writer) and generation_of(writer) >= generation_of(self.line)

    def later(self, writers: Iterable[str]) -> list[str]:
        """Return those of `writers` whose rows are all given up, the newest first."""
        saved_names = {writer_in(state) for _, state in self.states}
        saved_generation = max(map(generation_of, self.writers))
        lines_of_unnamed = [entry for entry in self.writers if entry not in saved_names]
        before_rollback = {writer for writer in writers if self.is_ours(writer) and not self.is_present(writer)}
        given_up = []
        for writer in before_rollback - saved_names:
            _, _, line = writer.partition("_")
            # A writer that had no name in the saved state has written all its rows after that state.
            if generation_of(writer) > saved_generation or line in lines_of_unnamed:
                given_up.append(writer)
        return sorted(given_up, key=generation_of, reverse=True)


class TakenBack(NamedTuple):
    """The result of a rollback."""

    rows: int
    """How many rows were removed."""
    kept: Sequence[str] = ()
    """Reasons why some rows could not be removed."""
    refused: Sequence[Any] = ()
    """[item, reason] for each row that the saved state still had to write, and that the destination has refused."""
