"""Condition: one thing that is wrong with a run, or holds it up, as a code, a sentence and facts.

Programs decide by the code and the facts. The sentence is for people: it may be reworded, and it quotes names and
errors that users have chosen. A *reason* is a condition that keeps a run from being ready. The run finds those itself,
and its Status carries them. `diagnosis/conditions.py` derives all other conditions from the Status.
"""

from __future__ import annotations

from itertools import chain, repeat
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

if TYPE_CHECKING:
    from streamweave_lab.status.document import Status

ReasonCause = Literal[
    "state",
    "starting",
    "draining",
    "failed",
    "replaced",
    "pause",
    "stalled_loop",
    "stuck",
    "lost_store",
    "no_news",
    "quorum",
    "config_skew",
    "outage",
    "hanging_item",
]
"""Why a run is not ready. "state" means that the reason only names the state of the run, and "no_news" that its
process does not answer. Older clients refuse a Status with any other word."""


class Condition(NamedTuple):
    """Something that is wrong at one moment, or that holds a run back."""

    cause: str
    """A fixed name for programs, such as "hanging item"."""
    text: str
    facts: dict[str, Any]
    """Ready for JSON. "node" is the node that it concerns, and "code" the `ProblemCode` of the error behind it."""

    @property
    def without_item(self) -> str:
        """The text for places that must not keep items."""
        return self.text.removesuffix(self.facts.get("item_clause", ""))

    def on_shard(self, shard: int) -> Condition:
        """Return the condition of a shard as one of the whole run."""
        return self._replace(text=f"shard {shard}: {self.text}")


def reason(cause: ReasonCause, text: str, **facts: str | None) -> Condition:
    """Return a reason why a run is not ready. Empty facts are left out."""
    return Condition(cause, text, {name: fact for name, fact in facts.items() if fact})


def readiness(*reasons: Condition) -> dict[str, Any]:
    """Return the fields of a Status that say whether the run is ready, and why not."""
    return {
        "ready": not reasons,
        "reasons": tuple(each.text for each in reasons),
        "causes": tuple(each.cause for each in reasons),
        "reason_facts": tuple(each.facts for each in reasons),
    }


def reasons_of(status: Status, *causes: ReasonCause) -> list[Condition]:
    """Return the reasons why a run is not ready: all, or those with one of these `causes`."""
    # A Status that a program has made itself may have only the sentences.
    reasons = map(Condition, chain(status.causes, repeat("")), status.reasons, chain(status.reason_facts, repeat({})))
    return [each for each in reasons if not causes or each.cause in causes]
