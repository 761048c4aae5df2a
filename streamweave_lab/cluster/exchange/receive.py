"""Receive: the end of an edge between shards that brings in the items of published blocks."""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence
from math import inf
from typing import TYPE_CHECKING, Any, Literal, Protocol

from streamweave_lab.cluster.exchange.blocks import Block, End, Example
from streamweave_lab.graph.batch import Batch, Watermark
from streamweave_lab.graph.port import In
from streamweave_lab.graph.source import END, Poll, Source, Wait

if TYPE_CHECKING:
    from streamweave_lab.engine.core.turns import Core

Marks = Literal["own", "shared", "equal"]
"""How the watermarks of the senders on an edge are related.

- "own": each sender has its own, as the parts of a source have.
- "shared": all senders hear the same watermarks, or of each other's splits, so they are idle together. Each may hold
  its promise back.
- "equal": all senders also promise the same, sooner or later.
"""


class Blocks(Protocol):
    """The published blocks of an edge."""

    def new(self, edge: str, receiver: int, after: Mapping[int, int]) -> Sequence[tuple[int, Block]]:
        """Return blocks with their senders, in order; `after` has the number of the last block got of each sender."""


class _Sender:
    """How far a `Receive` has read the blocks of one sending shard."""

    def __init__(self) -> None:
        self.number = 0
        """The last block that was read whole."""
        self.entries = self.items = 0
        """Read of the next one: whole entries, and items of the entry after them."""
        self.waiting: deque[Block] = deque()
        self.promised = -inf
        self.over = self.is_idle = False

    @property
    def position(self) -> list[Any]:
        return [self.number, self.entries, self.items, self.over, self.promised, self.is_idle]

    @property
    def fetched(self) -> int:
        return self.waiting[-1].number if self.waiting else self.number

    def pass_entry(self) -> None:
        self.entries, self.items = self.entries + 1, 0
        if self.entries == len(self.waiting[0].entries):
            self.number, self.entries = self.waiting.popleft().number, 0


class Receive(Source[Any]):
    """Brings in what other shards, and this one, have sent to this shard on an edge.

    It does not look for blocks by itself: whoever has new ones calls `wake_receives`.
    """

    gives_marks = True
    makes_lists = True
    join_input: In[Any] | None = None
    """Where the edge ends, if that is at a join."""

    def __init__(
        self, edge: str, blocks: Blocks, senders: Sequence[int], receiver: int, run: int = 1, marks: Marks = "own"
    ) -> None:
        super().__init__(f"{edge}.receive")
        self.edge = edge
        self._blocks, self._numbers, self._receiver, self._run, self._marks = blocks, senders, receiver, run, marks

    def opened(self) -> None:
        """Begin before the first block of each sender."""
        self._senders = {number: _Sender() for number in self._numbers}
        self._turns = deque(self._senders.values())
        self._frontier = -inf
        self._is_idle = self._is_stopped = False

    def stop(self) -> None:
        """Note that no node after this one needs more items."""
        self._is_stopped = True
        for sender in self._senders.values():  # the blocks that were begun will be deleted
            sender.entries = sender.items = 0

    def poll(self, limit: int) -> Poll[Any]:
        """Return the next batches and watermarks, with at most `limit` items."""
        if self.is_over:
            return END
        after = {number: sender.fetched for number, sender in self._senders.items() if not sender.over}
        for number, block in self._blocks.new(self.edge, self._receiver, after):
            self._senders[number].waiting.append(block)
        answer: list[Any] = []
        until, passed = self.position + limit, 0
        while self.position < until and passed < len(self._turns):
            sender = self._turns[0]
            if sender.waiting and self._take(sender, answer, until - self.position):
                passed = 0
                if sender.entries or sender.items:  # only whole blocks make room for their sender
                    continue
            else:
                passed += 1
            self._turns.rotate(-1)
        return answer or (END if self.is_over else Wait(inf))

    @property
    def is_over(self) -> bool:
        """Whether every sender has ended, and all that it sent has been read; or nobody needs more."""
        return self._is_stopped or all(sender.over for sender in self._turns)

    def snapshot(self) -> dict[str, Any]:
        """Return how far each sender's blocks have been read, and what it has promised."""
        positions = {number: sender.position for number, sender in self._senders.items()}
        return {
            "run": self._run,
            "senders": positions,
            "frontier": self._frontier,
            "idle": self._is_idle,
            "stopped": self._is_stopped,
        }

    def restore(self, state: dict[str, Any]) -> None:
        """Continue reading after what was read. In a later run of the graph, senders that had ended send again."""
        is_same_run = state["run"] == self._run
        for number, position in state["senders"].items():
            sender = self._senders[number]
            sender.number, sender.entries, sender.items, over, sender.promised, sender.is_idle = position
            sender.over = over and is_same_run
        self._frontier, self._is_idle = state["frontier"], state["idle"]
        self._is_stopped = state["stopped"] and is_same_run

    def _take(self, sender: _Sender, answer: list[Any], room: int) -> bool:
        """Add the next entry of a sender to `answer`, or a part of it. Return False if it must wait for others."""
        entry = sender.waiting[0].entries[sender.entries]
        if isinstance(entry, Batch):
            part = slice(sender.items, sender.items + room)
            times = entry.times and entry.times[part]
            if self._marks == "equal" and times and self._frontier < sender.promised > min(times):
                # On one loop these items come after that watermark, which decides whether they are late.
                return False
            answer.append(batch := Batch(entry.items[part], times))
            self.position += len(batch)
            sender.items += len(batch)
            if sender.items < len(entry):
                return True
        elif isinstance(entry, Example):
            self._show_to_join(entry.item)
        else:
            if isinstance(entry, End):
                sender.over = entry.run == self._run
            elif entry.time is None:
                sender.is_idle = True
            else:
                sender.promised, sender.is_idle = max(sender.promised, entry.time), False
            self._promise(answer)
        sender.pass_entry()
        return True

    def _show_to_join(self, item: Any) -> None:
        """Give an example straight to the join, because on the edge it would count as an item."""
        if (port := self.join_input) is not None:
            runner: Any = self._outbox
            runner.core.by_name[port.node.name].node._learn_from_example(port.name, item)

    def _promise(self, answer: list[Any]) -> None:
        """Add the watermarks that follow from what the senders have promised."""
        counting = [sender for sender in self._turns if not sender.over]
        if not counting:
            # Event time ends with the newest of all senders, whichever of them has ended last.
            newest = max(sender.promised for sender in self._turns)
            if newest > self._frontier:
                self._frontier = newest
                answer.append(Watermark(newest))
            return
        is_idle = all(sender.is_idle for sender in counting)
        # Senders that hear the same watermarks wake up together, so the first must not leave the others behind.
        if self._marks == "own":
            counting = [sender for sender in counting if not sender.is_idle]
        lowest = min((sender.promised for sender in counting), default=-inf)
        if lowest > self._frontier or (self._is_idle and not is_idle):
            self._frontier, self._is_idle = max(lowest, self._frontier), False
            answer.append(Watermark(self._frontier))
        if is_idle and not self._is_idle:
            answer.append(Watermark(None))
        self._is_idle = is_idle


def wake_receives(core: Core) -> None:
    """Have the Receives of a shard polled, because blocks may have come."""
    for source in core.sources:
        if isinstance(source.source, Receive) and source.wait_until is not None:
            source.ask_again()
            core.mark_changed(source.bit)
