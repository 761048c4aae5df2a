"""Which writers have continued the work of which others, so that going back finds all rows that it must remove.

A sink gets new writers when it moves between one loop and shards, or to other shards. Their names end in a *line*: the
root, which is the beginning of a first writer's name, and a generation, which is higher after each move. So the names
alone say which writers came after a state, whatever has become of the checkpoints since.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple
from uuid import uuid4

from streamweave_lab.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connector_base.destination_sink import DestinationSink

_ROOT_LENGTH = 16


def writer_in(state: Mapping[str, Any]) -> str:
    """Return the name of the writer that has saved a state; "" if it has none."""
    return str(state.get("writer") or state.get("run") or "")


def root_of(writer: str) -> str:
    """Return what a writer, or a line, has in common with those that continue it."""
    return writer.split("_")[-2] if "_" in writer else writer[:_ROOT_LENGTH]


def generation_of(writer: str) -> int:
    """Return a number that is higher for later writers and lines; 0 for the first."""
    return int(writer.rpartition("_")[2]) if "_" in writer else 0


def next_line(writers: Sequence[str], given_up: Iterable[str] = ()) -> str:
    """Return the line of those who continue `writers`. The clock stands in for given-up ones that are not known."""
    known = max(map(generation_of, (*writers, *given_up)))
    return f"{min(map(root_of, writers))}_{max(known + 1, int(SYSTEM_CLOCK.wall() * 1000))}"


def new_writer(sink: DestinationSink) -> str:
    """Return the name for a writer of `sink` that has no checkpoint yet."""
    line = "" if sink._handover is None else sink._handover.line
    return f"{uuid4().hex[:12]}_{line}" if line else uuid4().hex


def may_go_back(sink: DestinationSink) -> bool:
    """Return whether a later run can resume from an older state of this one."""
    return sink._link is not None and sink._link.has_store and not sink._link.is_temporary


class GivenUp(NamedTuple):
    """All that was written after a state: by its writers, and by those who have continued them."""

    states: Sequence[tuple[int | None, dict[str, Any]]]
    """What the writers had saved, each with its shard; None if it was the only one."""
    writers: Sequence[str]
    """Their names, and the lines of those who had no name yet."""
    line: str
    """That of the writers who continue from the state now. Their rows stay."""

    def is_ours(self, writer: str) -> bool:
        """Return whether a writer belongs to the run of the state, and not to one that has begun anew."""
        return root_of(writer) in map(root_of, self.writers)

    def is_present(self, writer: str) -> bool:
        """Return whether a writer began after the return."""
        return self.is_ours(writer) and generation_of(writer) >= generation_of(self.line)

    def later(self, writers: Iterable[str]) -> list[str]:
        """Return those of `writers` whose rows are all given up, the newest first."""
        saved, own = max(map(generation_of, self.writers)), {writer_in(state) for _, state in self.states}
        ours = {each for each in writers if self.is_ours(each) and not self.is_present(each)} - own
        lines = [each for each in self.writers if each not in own]
        found = [each for each in ours if generation_of(each) > saved or each.partition("_")[2] in lines]
        return sorted(found, key=generation_of, reverse=True)


class TakenBack(NamedTuple):
    """The result of removing what was given up."""

    rows: int
    kept: Sequence[str] = ()
    """Why rows are left."""
    refused: Sequence[Any] = ()
    """The items of the state's own rows that the destination has refused just now, each with the reason."""
