"""DeadLetters: a sink that keeps each Failure under a rising number, with the time at which it came."""

from __future__ import annotations

from collections.abc import Callable, Collection, Generator, Iterable, Sequence
from copy import copy
from typing import Any

from streamweave_lab.errors import HoldFullError, NotRunningError
from streamweave_lab.graph.batch import Batch, Failure
from streamweave_lab.graph.facts import Bound, Facts, StateFacts
from streamweave_lab.graph.items.redaction import redact_error, show_item
from streamweave_lab.graph.items.stopping import with_times
from streamweave_lab.graph.node import Sink
from streamweave_lab.operators.combining.holding import check_at_least_one
from streamweave_lab.operators.contents.slices import chunks_of
from streamweave_lab.operators.contents.tabular import Tabular
from streamweave_lab.operators.dead_letters.groups import LetterGroup, Letters, error_name, summed
from streamweave_lab.operators.deep_copies.copies import at_once, returns_copy
from streamweave_lab.operators.keyed.dealing import Deal, Divisible
from streamweave_lab.operators.keyed.table import HasTables, KeyedTable, StateTable

TRAIT = "keeps dead letters"
_REMEDY = "reprocess or discard its dead letters"
_WHEN_FULL = f"{_REMEDY}, or give it a larger hold="
_AT_ONCE = 256

_Letter = tuple[float, Failure[Any]]
"""When a failure came, in seconds of wall time, and the failure."""


class DeadLetters(Sink[Failure[Any]], Tabular, HasTables, Divisible):
    """A dead-letter queue: keeps the Failures of `error` ports, so that `run.reprocess` can try their items again.

        parse = sw.Map("parse", float)
        parse.error >> sw.DeadLetters("dead")

    `run["dead"]` shows them grouped by node and error. `items`, `to_pandas()` and `table()` have each of them.
    Checkpoints save them, and a resumed run continues with them. Several nodes may send to one DeadLetters.

    It never drops a letter by itself: only `run.reprocess` and `run.discard` take letters out. The run warns when the
    node gets near to `hold` letters, counted on each shard. One more fails the run, unless the node's own port `error`
    is connected. An item that is not a Failure does so too.

    Raises: GraphError if `hold` is less than 1.
    """

    guarantee = "effectively once"
    spread = "anywhere"
    _failures: KeyedTable | None = None
    """By number, the oldest first. None until a run opens the sink."""

    def __init__(self, name: str, *, hold: int = 1_000_000) -> None:
        super().__init__(name)
        check_at_least_one(self, "hold", hold)
        self._hold = hold

    def __streamweave_facts__(self) -> Facts:
        return Facts(
            reads=(),
            is_quick=True,
            keeps="failures",
            contents=lambda: None if self._failures is None else self._failures.values,
            traits=(TRAIT,),
            state=StateFacts(self._count, "dead letter", _REMEDY),
            limits=lambda: [Bound(self._count(), self._hold, "dead letter", _WHEN_FULL)],
        )

    @property
    def items(self) -> list[Failure[Any]]:
        """A new list of the Failures, the oldest first. Raises: NotRunningError on a drawing."""
        return [*self._by_number.values()]

    def groups(self) -> Letters:
        """Return the letters by node and error, with counts, and first and last times. Raises: NotRunningError."""
        origin = self._table_origin

        def describe(failure: Failure[Any]) -> tuple[str, str]:
            if origin is None:
                return redact_error(show_item, failure.error), ""
            return origin.secrets.hide(redact_error(origin.redact, failure.error)), ""

        return at_once(self._grouping(describe))

    def _repr_mimebundle_(self, **_: Any) -> Any:
        if self._table_origin is None:  # a drawing
            return {"text/plain": repr(self)}  # marimo fails on None
        groups = self.groups()
        return {"text/plain": repr(groups), "text/html": groups._repr_html_()}

    def opened(self) -> None:
        """Start without letters."""
        self._begin_with(())

    def on_batch(self, port: str, batch: Batch) -> None:
        """Keep the failures."""
        now = self.clock.wall()
        for item, time in with_times(self, batch.items, batch.times):
            if not isinstance(item, Failure):
                problem = f"{self.name} takes only the Failures of `error` ports; send other items to a Collect"
                self.reject(item, TypeError(problem), time)
            elif self._count() >= self._hold:
                self.reject(item, HoldFullError(self.name, self._hold, "dead letters", _WHEN_FULL), time)
            else:
                self._add(now, item)

    @returns_copy
    def snapshot(self) -> dict[str, Any]:
        """Return the failures and the times at which they came, both by number."""
        return dict(zip(("failures", "came_at"), self._state_tables(), strict=True))

    def restore(self, state: dict[str, Any]) -> None:
        """Continue with these letters. They keep their numbers, by which a `reprocess` under way has chosen them."""
        self._begin_with(())
        for number, letter in zip(state["failures"], _letters_in(state), strict=True):
            self._next_number = number
            self._add(*letter)

    def gathered(self, parts: Sequence[DeadLetters]) -> DeadLetters:
        """Return a sink with the letters of several shards."""
        merged = copy(self)
        states = [{"failures": part._by_number, "came_at": part._came_at.values} for part in parts]
        merged._begin_with(_oldest_first(states))
        return merged

    # --- For the engine ---

    @property
    def _by_number(self) -> dict[int, Failure[Any]]:
        if self._failures is None:
            raise NotRunningError(self.name, "items")
        return self._failures.values

    def _all_items(self) -> list[Failure[Any]]:
        return self.items

    def _count(self) -> int:
        return len(self._failures or ())

    def _state_tables(self) -> Sequence[StateTable]:
        assert self._failures is not None  # noqa: S101 - only an open node is asked
        return self._failures, self._came_at

    def _begin_with(self, letters: Iterable[_Letter]) -> None:
        self._came_at = KeyedTable({})
        self._failures = KeyedTable({})
        self._next_number = 0
        for letter in letters:
            self._add(*letter)

    def _add(self, came_at: float, failure: Failure[Any]) -> None:
        assert self._failures is not None  # noqa: S101 - the node is open
        self._came_at.set(self._next_number, came_at)
        self._failures.set(self._next_number, failure)
        self._next_number += 1

    def _remove(self, numbers: Collection[int]) -> None:
        assert self._failures is not None  # noqa: S101 - the node is open
        for number in numbers:
            self._failures.remove(number)
            self._came_at.remove(number)

    def _grouping(
        self, describe: Callable[[Failure[Any]], tuple[str, str]], is_late: Callable[[Failure[Any]], bool] | None = None
    ) -> Generator[None, None, Letters]:
        """Return the groups, and yield for pauses. `describe` returns the texts of an error and its item."""
        failures, came_at = self._by_number.copy(), self._came_at.values.copy()  # the run may go on meanwhile
        numbers: dict[tuple[str, str], list[int]] = {}
        late: set[int] = set()
        for chunk in chunks_of(failures.items(), _AT_ONCE):
            for number, failure in chunk:
                if number in came_at:
                    numbers.setdefault((failure.node, error_name(failure)), []).append(number)
                    if is_late is not None and is_late(failure):
                        late.add(number)
            yield
        groups = []
        for (node, error), own in numbers.items():
            texts = describe(failures[own[-1]])
            times = came_at[own[0]], came_at[own[-1]]
            groups.append(LetterGroup(node, error, len(own), *times, *texts, late=len(late.intersection(own))))
            yield
        return summed(self.name, groups)

    def _dealt(self, states: Sequence[Any], deal: Deal) -> dict[int, Any]:
        """Deal each letter by its Failure, so that it lies where its item can be reprocessed."""
        dealt = deal.lists([_oldest_first(states)], key_of=lambda letter: letter[1])
        return {shard: _state_of(letters) for shard, letters in dealt.items()}


def _state_of(letters: Sequence[_Letter]) -> dict[str, Any]:
    failures = dict(enumerate(failure for _, failure in letters))
    return {"failures": failures, "came_at": dict(enumerate(came_at for came_at, _ in letters))}


def _letters_in(state: dict[str, Any]) -> list[_Letter]:
    return [(state["came_at"][number], failure) for number, failure in state["failures"].items()]


def _oldest_first(states: Iterable[dict[str, Any]]) -> list[_Letter]:
    return sorted((letter for state in states for letter in _letters_in(state)), key=lambda letter: letter[0])
