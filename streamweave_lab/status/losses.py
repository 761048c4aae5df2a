"""The one account of the items that a run has dropped: where, why, how many, and what the user can do about it.

The Status lists one `Loss` for each place and cause. The console, the commands and the warnings all take their numbers
and words from the functions here, so that they agree.

Losses last as long as the results that lack the items. So `Status.losses` has those of the runs from which a run has
resumed too. Counters, exit codes and the reports of a drain or stop go by `Status.own_losses`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.lateness.figures import LateFigures

LOSS_WARNINGS = frozenset({"node.late_dropped", "node.items_dropped", "node.partly_late"})
"""The events that warn of a loss, once for each node and cause."""
SHARD_ORDER = "data.shard_order"
"""The event which warns that shards change the order of a node's items."""


def warns_of_order(event: str, level: str) -> bool:
    """Return whether an event warns that a node goes by the order of arrival. One for each node is enough."""
    return level == "warning" and event in (SHARD_ORDER, "data.out_of_order", "data.arrival_order")


def order_topic(event: str, level: str, node: str | None) -> str | None:
    """Return a text that all warnings of the order at one node share; None for any other event."""
    return f"order at {node}" if node and warns_of_order(event, level) else None


def warns_of_data(event: str, level: str) -> bool:
    """Return whether an event is a warning about input, output, calls or the store, such as that rows may be lost."""
    prefixes = (
        "call.",
        "data.",
        "source.",
        "sink.",
        "store.",
        "node.state_lost",
        "node.value_shared",
        "run.began_anew",
        "run.going_back",
        "node.edit_ignored",
    )
    return level == "warning" and event.startswith(prefixes)


class _Wording(NamedTuple):
    """The texts for one cause of loss. In both, {0} stands for the node or edge."""

    after_count: str
    """Follows the number of items, as in "3 late in hourly"."""
    advice: str


_WORDING_BY_CAUSE = {
    "late": _Wording(
        "late in {0}",
        (
            "{0} drops late items and counts them; sort the input by time, raise its lag=, "
            "or connect {0}.late to a sink to keep them"
        ),
    ),
    "refused": _Wording(
        "refused by {0}", "{0} drops the items that it refuses; connect {0}.error to a sink to keep them"
    ),
    "failure": _Wording(
        "in failures of {0}",
        (
            "{0} drops the items that it has when it fails or restarts; to keep them, catch the error in the node, "
            "or leave it out of supervise= and resume from a checkpoint"
        ),
    ),
    "stopped": _Wording(
        "after {0} was stopped",
        (
            "{0} was stopped by its supervision, and drops the items that still come; "
            'use the policy "restart" to process them'
        ),
    ),
    "left": _Wording(
        "left in {0}",
        (
            "{0} has ended with items that it has not sent; send them in finished() and set holds to 0, "
            "and return them from snapshot() for a suspend"
        ),
    ),
    "discarded": _Wording("discarded with the state of {0}", ""),
    "given_up": _Wording("discarded from {0}", ""),
    "output": _Wording("gone from the output of {0}", ""),
    "pipe": _Wording("from the pipe of {0}", "{0} has ended before its pipe; to lose nothing, end the writer first"),
    "input": _Wording("", "{0} could not read all of its input, or cannot tell; see its warnings among the events"),
    "partly_late": _Wording(
        "",
        (
            "{0} has sent results without items that came late; sort the input by time, "
            "or raise its lag= as run.lateness() advises"
        ),
    ),
}
_ADVICE_AFTER_CURE = "items came too late for {0} under an earlier lag; the present lag keeps such items"
_ADVICE_AFTER_RESUME = "the results still lack {lacking} of {place}; only a start without resume= makes them anew"
_DEFAULT_WORDING = _Wording("in {0}", "")
_TEXT_OF_UNCOUNTED = {
    "forgotten": "{0} has forgotten earlier items in a restart",
    "discarded": "the state of {0} was discarded",
    "output": "rows were gone from the output of {0}",
    "input": "{0} may have lost input",
    "partly_late": "items came too late for some results of {0}",
}
"""The causes for which `items` may be 0, and what to say instead of a number."""


@dataclass(frozen=True)
class Loss:
    """The items that a run has dropped in one place for one cause.

    - Items that a `Filter`, `Take` or `Throttle` leaves out are not losses. Items that a failed run keeps for a resume
      are not losses either.
    - After a resume, `Status.losses` includes the losses of earlier runs, and any state that `allow_changed=True` has
      discarded. `Status.earlier_losses` lists these separately. They affect no counter, exit code or drain report.
    - At the end of a run, the items that a finished node still `holds` have the cause `left`. This also applies to a
      node that is suspended without a snapshot.
    - The event `data.items_left` warns of those items, and of any that an orderly end leaves on an edge. The warning
      appears under the cell, on a script's stderr, or in the log.
    """

    place: str
    """A node, or an edge such as "parse.out -> delays.in"."""
    cause: str
    """Why they were dropped:

    - "late": they came after their window had closed, and the node's port `late` is not connected.
    - "refused": the node raised an error for them, and its port `error` is not connected.
    - "failure": a supervised node had them when it failed or restarted.
    - "stopped": they came to a node that its policy in `supervise=` had stopped after a failure.
    - "end": they were in flight when the run ended.
    - "left": a node still had them after it had finished, or was suspended without a snapshot.
    - "pipe": they were written to a pipe and not sent. The writer may have had more than `items`.
    - "input": a source may have missed input, as in a truncated file or a gap in a topic. Nobody can count it, so
      `items` is 0.
    - "forgotten": a restart took a user's node back to an older state. Which results that spoils is not known, so
      `items` is 0; the events data.items_forgotten say how many items the state lacks.
    - "partly_late": items were used, but came too late for some results. None is dropped, so `items` is 0; the
      node's `partly_late` counts them.
    - "discarded": a resume with `allow_changed=True` has dropped the state of a removed or renamed node, in which they
      waited. `items` is 0 for state that cannot be counted, such as totals.
    - "given_up": `run.discard` has taken them out of a DeadLetters.
    - "output": a resume with `allow_changed=True` has found that rows are gone from a sink's file, table or stream.
      `items` is 0 if their number is not known.
    - "other": an older release has counted them without a cause.
    """
    items: int
    is_cured: bool = False
    """Of late items: whether the lag has been tuned since, so that it keeps such items."""
    is_earlier: bool = False
    """Whether all of it happened before the run resumed, or at that moment."""

    @property
    def advice(self) -> str:
        """What happens and how to avoid it; empty for the causes "end", "forgotten", "given_up" and "other"."""
        if self.is_earlier:
            lacking = how_many(self.items, "item") if self.items else "some items"
            return _ADVICE_AFTER_RESUME.format(lacking=lacking, place=self.place)
        if self.is_cured:
            return _ADVICE_AFTER_CURE.format(self.place)
        return _WORDING_BY_CAUSE.get(self.cause, _DEFAULT_WORDING).advice.format(self.place)

    def __str__(self) -> str:
        when = " before the resume" if self.is_earlier and self.cause not in ("discarded", "output") else ""
        if self.cause in _TEXT_OF_UNCOUNTED and not self.items:
            return _TEXT_OF_UNCOUNTED[self.cause].format(self.place) + when
        words = _WORDING_BY_CAUSE.get(self.cause, _DEFAULT_WORDING).after_count.format(self.place)
        return f"{self.items:,} {words}{when}"


def losses_of_node(name: str, dropped: int, by_cause: Mapping[str, int], late: LateFigures | None) -> Iterator[Loss]:
    """Yield the losses of a node. What `by_cause` lacks of the total, `dropped`, gets the cause "other"."""
    is_lag_enough = late is not None and late.is_cured
    for cause, items in by_cause.items():
        if items or cause in _TEXT_OF_UNCOUNTED:
            yield Loss(name, cause, items, is_cured=is_lag_enough and cause in ("late", "partly_late"))
    if (unexplained := dropped - sum(by_cause.values())) > 0:
        yield Loss(name, "other", unexplained)


def summed(losses: Iterable[Loss]) -> tuple[Loss, ...]:
    """Return one loss for each place and cause. All but its number is that of the first one."""
    by_kind: dict[tuple[str, str], Loss] = {}
    for loss in losses:
        first = by_kind.get((loss.place, loss.cause))
        by_kind[loss.place, loss.cause] = loss if first is None else replace(first, items=first.items + loss.items)
    return tuple(by_kind.values())


def by_the_end(losses: Iterable[Loss]) -> dict[str, int]:
    """Return by place the items that were dropped because the run ended. Only these decide about exit codes."""
    dropped: dict[str, int] = {}
    for loss in losses:
        if loss.cause in ("end", "pipe"):
            dropped[loss.place] = dropped.get(loss.place, 0) + loss.items
    return dropped


def total_of(losses: Iterable[Loss]) -> int:
    """Return how many items were dropped in all."""
    return sum(loss.items for loss in losses)


def losses_text(losses: Sequence[Loss], nothing: str = "nothing dropped", *, places: bool = False) -> str:
    """Return the account, such as "5 items dropped (3 late in tens, 2 in a.out -> b.in)", or else `nothing`.

    If all items were in flight at the end, their places are named only with `places`.
    """
    counted = [loss for loss in losses if loss.items]
    parts = [str(loss) for loss in losses if not loss.items]  # losses that cannot be counted
    if counted:
        at_least = "at least " if any(loss.cause == "pipe" for loss in counted) else ""
        names_places = places or any(loss.advice for loss in counted)  # "end" and "other" have no advice
        where = f" ({', '.join(map(str, counted))})" if names_places else ""
        parts.insert(0, f"{at_least}{how_many(total_of(counted), 'item')} dropped{where}")
    return ", ".join(parts) or nothing


def advice_of(losses: Iterable[Loss]) -> list[str]:
    """Return what to do about each loss that has a remedy."""
    return [loss.advice for loss in losses if loss.advice]


def with_advice(losses: Sequence[Loss]) -> str:
    """Return the account with all places, and what to do."""
    return ". ".join([losses_text(losses, places=True), *advice_of(losses)])


def leftovers_text(losses: Iterable[Loss], *, is_orderly: bool) -> str:
    """Return the account of the items that an ended run should not have left behind; "" if there are none.

    A stop or a failure is expected to drop the items in flight. An end that `is_orderly` is not.
    """
    causes = ("left", "end") if is_orderly else ("left",)
    left = [loss for loss in losses if loss.cause in causes]
    return f"ended with {with_advice(left)}" if left else ""
