"""KeepingRunner: keeps the results of a Call for a resume, and uses those of an earlier run instead of calling again.

An item comes again for two reasons. It was still in the node when the state was saved, so its result goes into that
snapshot. Or the resume goes back to an earlier state, so a run that may be resumed notes each result as its call ends.
Those notes are saved only if the run fails or is cut off.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from streamweave_lab.config.model import Config
from streamweave_lab.engine.core.interfaces import Turns
from streamweave_lab.engine.core.runners.async_node import AsyncRunner, _AsyncSlot
from streamweave_lab.engine.core.runners.calls.kept_results import KeptResults, Key, Result, key_of, result_of, value_of
from streamweave_lab.engine.core.snapshots.unread import PASSED, RESULTS, waiting_items
from streamweave_lab.errors import StateError
from streamweave_lab.graph.code.definitions import fingerprint_with_globals
from streamweave_lab.graph.code.values import digest
from streamweave_lab.graph.walks import sources_before
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.operators.calls.call import Call


class KeepingRunner(AsyncRunner):
    """Runs an ordered node whose results are worth keeping."""

    node: Call[Any, Any]

    def __init__(self, core: Turns, index: int, node: Call[Any, Any]) -> None:
        super().__init__(core, index, node)
        self._kept = KeptResults()
        self._next_number = 0
        self._end_of_restored = 0
        """The number up to which its items may be those that waited in the state from which the run has resumed."""
        self._noted_items: dict[_AsyncSlot, Key] = {}
        """The items whose results will be noted, as they were before their first call."""
        self.may_go_back = False
        """Whether a resume can bring items again that have left the node."""
        self._passed_at_snapshot = 0
        self._code = fingerprint_with_globals(node._f)
        self._version = self._code

    def let_stop(self) -> None:
        """Also note the results, if their items can come again."""
        super().let_stop()
        self.note_results()

    def note_results(self) -> None:
        """Note the result of each call from now on, if its item can come again."""
        sources = sources_before(self.core.graph, self.node.name)
        self.may_go_back = all(source._goes_back() for source in sources)

    def take_config(self, config: Config, *, is_open: bool = True) -> None:
        """Also forget the unused results, if the function gets other settings from now on."""
        super().take_config(config, is_open=is_open)
        if self.node.config_type is not None:
            version = digest((self._code, repr(config)))  # the text hides secrets
            if version != self._version:
                self._version = version
                self._kept.unused.clear()

    # Using the results of an earlier run

    def take_over_results(self, marks: Mapping[str, Any], later: list[Any] | None) -> None:
        """Take the results in the node's snapshot, or the `later` ones if the run has gone back from there."""
        self._next_number = marks.get(PASSED, 0)
        self._end_of_restored = self._next_number + waiting_items(self.core.newest_snapshots)
        if later is None:
            results = [*map(Result._make, marks.get(RESULTS, ()))]
        else:  # the run may have gone back just to get the results of a corrected function
            results = [each for each in map(Result._make, later) if each.version == self._version]
        self._kept = KeptResults(results, self._next_number)
        usable = [each for each in self._kept.all_unused(0) if each.value is not None]
        message = f"{self.node.name} has kept {how_many(len(usable), 'result')} of finished calls"
        if old := sum(each.version != self._version for each in usable):
            what = "function" if self.node.config_type is None else "function or its old settings"
            message += f", {old:,} of them from the old {what}; to call again for all items, start without resume="
            self.tell("call.old_results", message, "warning")
        elif usable:
            self.tell("call.results_kept", message, "info")

    def _without_kept_results(self, slots: list[_AsyncSlot]) -> list[_AsyncSlot]:
        """Number the items that have arrived, give them their kept results, and return those that need a call."""
        for number, slot in enumerate(slots, self._next_number):
            slot.position = number
        self._next_number += len(slots)
        return [slot for slot in slots if not self._serve(slot)] if self._kept.unused else slots

    def _serve(self, slot: _AsyncSlot) -> bool:
        node, key = self.node, key_of(slot.item)
        if (result := self._kept.take(key)) is None:
            return False
        try:
            slot.result = value_of(result)
        except StateError as error:
            node._repeated_calls += 1
            message = (
                f"{node.name} calls again for a result that could not be kept ({error}); let its function take and "
                f"return plain data, such as dicts and texts"
            )
            node._warn_once_of("call.repeated", message)
            return False
        slot.done = True
        node._reused_results += 1
        self._kept.note(result._replace(number=slot.position), key.size)
        return True

    # Noting and saving results

    def _note_items(self, slots: list[_AsyncSlot]) -> bool:
        """Note the items of a first attempt, which may change them. Return whether their results will be noted."""
        if is_noted := self.may_go_back and self._kept.has_room():
            self._noted_items.update((slot, key_of(slot.item)) for slot in slots)
        return is_noted

    def _note_outcomes(self, slots: list[_AsyncSlot]) -> None:
        """Note the results of these items now, because later nodes may change them."""
        for slot in slots:
            if (key := self._noted_items.pop(slot, None)) is not None and slot.error is None:
                self._kept.note(result_of(slot.position, key, self._version, slot.result, in_memory=False), key.size)

    @property
    def _passed(self) -> int:
        """The number of the first item that has not left."""
        return next((slot.position for slot in self.slots if slot.mark is None), self._next_number)

    def note_snapshot(self) -> None:
        """Also forget the results from before the previous checkpoint. This one is not committed yet."""
        super().note_snapshot()
        self._kept.forget_before(self._passed_at_snapshot)
        self._passed_at_snapshot = self._passed

    def own_marks(self) -> dict[str, Any]:
        """Return how many items have left, and the results that a resume from here may need."""
        if self.core.halted:
            return {PASSED: self._passed, RESULTS: self.all_results()}
        return self._marks_with([])

    def marks_of_waiting(self) -> dict[str, Any]:
        """Return the results of the items in the node."""
        return self._marks_with(self.slots)

    def _marks_with(self, waiting: Iterable[_AsyncSlot]) -> dict[str, Any]:
        """Return the marks for a snapshot that has these items as unread input."""
        results = [*self._results_of(waiting), *([] if self.is_complete else self._kept.all_unused(self._next_number))]
        return {PASSED: self._passed, RESULTS: [*map(tuple, results)]}

    def all_results(self) -> list[Any]:
        """Return the results of the items in the node, and of those that come again if a resume goes back."""
        passed = self._passed
        # Later nodes may have changed a result that was not encoded.
        sent = [each for each in self._kept.noted.values() if each.number < passed and type(each.value) is not list]
        return [*map(tuple, sent), *self._marks_with(self.slots)[RESULTS]]

    def _give_items_back(self) -> None:
        """Treat the items in the node as not yet arrived, because a suspend has saved them as unread input."""
        self._kept = KeptResults(map(Result._make, self.all_results()), self._passed)
        self._next_number = self._passed
        self.slots.clear()

    def forget_results(self) -> None:
        """Free the results, because the run has ended."""
        self._kept = KeptResults()

    def _results_of(self, slots: Iterable[_AsyncSlot]) -> Iterable[Result]:
        finished = [slot for slot in slots if slot.done and slot.mark is None and slot.error is None]
        originals = self.originals() if finished else {}
        for slot in finished:
            result = self._kept.noted.get(slot.position)
            if result is None or result.value is None:
                key = key_of(originals.get(id(slot.item), slot.item))
                result = result_of(slot.position, key, self._version, slot.result, in_memory=self.core.may_hand_over)
            yield result
