"""The verb `reprocess` on one event loop, or on one shard: give dead letters to the nodes that have refused them.

The letters go in rounds. Each round waits until no barrier is under way, and then moves some letters from the
DeadLetters onto an edge in one step. So every checkpoint has a letter either as a letter, or with all its effects.
A barrier then follows them. It tells when they have been processed, and how many the next round can take.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import groupby
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from streamweave_lab.engine.behind_hangs import start_in_background
from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.lifecycle import State
from streamweave_lab.engine.questions.slices import run_in_slices
from streamweave_lab.engine.repair.choice import Choice
from streamweave_lab.engine.repair.reports import Reprocessed
from streamweave_lab.engine.repair.saving import is_done_before_pause, saved, working
from streamweave_lab.engine.repair.ways import AFTER_THE_END, LetterWay, whole_graph
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.helpers.grouping import grouped
from streamweave_lab.helpers.showing import show
from streamweave_lab.operators.deep_copies.copies import copy_state

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.local_run import LocalRun

_FIRST_ROUND, _LARGEST_ROUND = 4, 2048
_ROUND_SECONDS = 0.4
"""How much longer than the quickest one a round may take, so that checkpoints and drains are not held up."""
_COMPARED = 1000
"""So many characters of an item's text tell whether it has come back."""


@dataclass(frozen=True)
class Reprocess:
    """The order to reprocess some letters. The fields are the arguments of `run.reprocess`."""

    event: ClassVar[str] = "letters.reprocessed"

    choice: Choice
    fix: Callable[[Any], Any] | None
    late: bool
    timeout: float
    is_home: Callable[[str, str, Any], bool] | None = None
    """On a shard: says whether an item for this node and port belongs here."""

    @property
    def node(self) -> str:
        """The node at which the order is carried out."""
        return self.choice.sink

    async def carry_out(self, run: LocalRun) -> Reprocessed:
        """Reprocess the letters of this run or shard."""
        return await _Reprocessing(run, self).to_the_end()

    def not_done(self, why: str, letters: int) -> Reprocessed:
        """Return the report of a shard that could not be asked, and has so many letters."""
        return Reprocessed(self.node, left=letters, problem=why)


class _Ready(NamedTuple):
    """A letter, and the item that its node shall get."""

    number: int
    failure: Failure[Any]
    item: Any


class _Reprocessing:
    """Carries out one order, and counts what becomes of the letters."""

    def __init__(self, run: LocalRun, order: Reprocess) -> None:
        self._run = run
        self._execution: Execution = run.execution
        self._order = order
        self._sink = order.choice.letters_in(run.execution)
        self._ways: dict[str, LetterWay] = {}
        self._given = self._failed_again = self._late = self._sent_late = 0
        self._stayed: Counter[str] = Counter()
        self._fix_error = ""
        self._under_way: list[_Ready] = []
        """The letters of the round whose barrier has not passed yet."""
        self._left: list[int] = []
        """The numbers of the letters that no round has had, the newest first."""

    async def to_the_end(self) -> Reprocessed:
        order = self._order
        chosen = await run_in_slices(order.choice.choosing(self._execution))
        self._left = chosen.numbers[::-1]
        problem = chosen.problem
        async with working(self._run):
            rounds = start_in_background(self._all_rounds())
            try:
                with suppress(TimeoutError):
                    async with asyncio.timeout(order.timeout):
                        if await is_done_before_pause(self._run, rounds):
                            rounds.result()
            finally:
                rounds.cancel()
            if self._under_way:
                problem = f"the last {len(self._under_way):,} had not passed the graph when {self._why_over()}"
            elif self._given:
                problem = await saved(self._run) or problem
        if left := sum(number in self._sink._by_number for number in self._left):
            self._stayed[self._why_over()] += left
        counts = self._given, self._failed_again, dict(self._stayed), self._late, self._sent_late
        return Reprocessed(order.node, *counts, self._sink._count(), problem)

    async def _all_rounds(self) -> None:
        clock = self._execution.core.clock
        size, quickest = _FIRST_ROUND, None
        while self._left and self._can_go_on():
            ready = await run_in_slices(self._preparing(self._left[: -size - 1 : -1]))
            await self._execution.changing.acquire()
            began = clock.now()
            await self._round(ready, size)
            seconds = clock.now() - began
            quickest = seconds if quickest is None else min(quickest, seconds)
            size = min(2 * size, _LARGEST_ROUND) if seconds < quickest + _ROUND_SECONDS else max(1, size // 2)

    async def _round(self, ready: Sequence[_Ready], size: int) -> None:
        """Give letters to their nodes, and wait for the barrier behind them. That releases the lock `changing`."""
        first_new = self._sink._next_number
        try:
            if self._can_go_on():
                del self._left[-size:]
                for node, letters in grouped((each.failure.node, each) for each in ready).items():
                    self._give(node, letters)
        finally:
            passing = start_in_background(self._pass_barrier())
        if await asyncio.shield(passing):
            await run_in_slices(self._counting_returned(first_new))

    async def _pass_barrier(self) -> bool:
        """Return whether the letters under way have been processed. A barrier cannot be called back."""
        run = self._execution
        try:
            return not self._under_way or await run.send_barrier() is not None
        finally:
            run.changing.release()

    def _can_go_on(self) -> bool:
        run = self._execution
        return run.lifecycle.state in (State.RUNNING, State.PAUSED) and not (run.core.paused or run.core.halted)

    def _why_over(self) -> str:
        run = self._execution
        if self._can_go_on():
            hang = next(iter(run.hangs()), None)
            return f"the {self._order.timeout:g} s of timeout= were over" + (f" ({hang})" if hang else "")
        return "the run was paused" if run.lifecycle.state is State.PAUSED else "the run ended"

    def _way_to(self, node: str) -> LetterWay:
        if node not in self._ways:
            self._ways[node] = LetterWay(self._execution, self._order.node, node, self._order.choice.port)
        return self._ways[node]

    def _preparing(self, numbers: Sequence[int]) -> Generator[None, None, list[_Ready]]:
        """Return these letters with their fixed items, and yield for pauses."""
        ready = []
        for number in numbers:
            if (failure := self._sink._by_number.get(number)) is not None:  # another call may have taken it
                try:
                    # A copy, so that a letter which stays is as it was.
                    item = failure.item if self._order.fix is None else self._order.fix(copy_state(failure.item))
                    ready.append(_Ready(number, failure, item))
                except user_failure() as error:
                    self._fix_error = self._fix_error or self._execution.events.texts.error(error)
                    self._stayed[f"fix= failed on them, first with {self._fix_error}"] += 1
            yield
        return ready

    def _give(self, node: str, letters: list[_Ready]) -> None:
        """Move the letters of one node onto its edge, except those that must stay."""
        way = self._way_to(node)
        letters = [each for each in letters if each.number in self._sink._by_number]
        if isinstance(channel := way.channel(), str):
            self._stayed += Counter({channel: len(letters)})
            return
        why_late = way.why_late()
        own_classes = facts_of(whole_graph(self._execution)[node]).refuses_own
        given = []
        for letter in letters:
            if why := self._why_unfit(letter, way.port, own_classes):
                self._stayed[why] += 1
            elif (late := why_late(letter.failure)) and not (self._order.late and late.can_go):
                self._stayed[late.clause] += 1
                self._late += late.can_go
            else:
                self._sent_late += bool(late)
                given.append(letter)
        self._sink._remove([each.number for each in given])
        self._put(channel, given)

    def _why_unfit(self, letter: _Ready, port: str, own_classes: tuple[type, ...]) -> str:
        node, is_home = letter.failure.node, self._order.is_home
        if letter.item is None and letter.failure.item is not None:
            return "fix= returned None for them; let it return the item"
        if isinstance(letter.item, own_classes):
            return f"each is a {type(letter.item).__name__} that {node} could not finish, and not an item of its input"
        if is_home is not None and not is_home(node, port, letter.item):
            return f"their keys belong on other shards; suspend the run, and {AFTER_THE_END}"
        return ""

    def _put(self, channel: Channel, letters: list[_Ready]) -> None:
        core = self._execution.core
        for has_times, same in groupby(letters, key=lambda each: each.failure.time is not None):
            part = list(same)
            times: Any = [each.failure.time for each in part] if has_times else None
            channel.put(Batch([each.item for each in part], times))
        self._given += len(letters)
        self._under_way += letters
        core.mark_changed(channel.sender_bit | channel.receiver_bit)

    def _counting_returned(self, first_new: int) -> Generator[None, None, None]:
        """Count the letters of the last round among those that have come since, and yield for pauses."""
        given, self._under_way = self._under_way, []
        new = [*filter(None, map(self._sink._by_number.get, range(first_new, self._sink._next_number)))]
        if not new or not given:
            return
        # A node may refuse a copy of its item, so texts are compared.
        waiting: Counter[tuple[str, float | None, str]] = Counter()
        for letter in given:
            waiting[letter.failure.node, letter.failure.time, show(letter.item, _COMPARED)] += 1
            yield
        for failure in new:
            if waiting[key := (failure.node, failure.time, show(failure.item, _COMPARED))]:
                waiting[key] -= 1
                self._failed_again += 1
            yield
