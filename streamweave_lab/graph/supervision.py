"""Supervision: what happens to a run when one of its nodes fails."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, get_args

from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.showing import did_you_mean

Policy = Literal["skip", "restart", "restart_group", "stop", "escalate"]


@dataclass(frozen=True, kw_only=True)
class Supervision:
    """What happens when a node fails, as in `Graph(…, supervise={"parse": Supervision(policy="restart")})`.

    A node fails if it refuses an item and nothing is connected to its port `error`, or if `on_batch` or `poll` raises
    an exception. The policies are:

    - "escalate": the run fails, and names the node and the item.
    - "skip": the item is dropped and counted. An exception that is not about one item still fails the run.
    - "restart": the item is dropped and counted, and the node waits. Sinks and built-in nodes then continue with their
      present state. A node of your own, also a `KeyedStep`, is closed, opened again and continues from its state at the
      last checkpoint, or empty. It forgets everything since, and may send results again. The items that it held count
      as dropped, but no more than have come since. Items that wait because of `in_order` stay. Define
      `Node.restart_from` to choose another state.
    - "restart_group": all nodes with the same `group` restart together. Results that are due leave first.
    - "stop": the node takes no more items, those that still come are dropped and counted, and the run drains.

    Before the first restart the node waits `backoff` seconds, and twice as long before each further one, changed at
    random by up to a quarter. A drain or suspend that begins meanwhile ends the wait, so that queued items are
    processed. The run fails after more than `max_restarts` restarts. Their count begins anew after `quiet` seconds
    without a failure.

    Dropped items are in `Status.losses`, and do not come again after a resume. The Status of a sink whose policy may
    drop items therefore has the guarantee "at most once" or "best effort".

    An exception in `closed`, `opened`, `restore`, `seek` or `configure` during a restart counts as another failure. The
    node stays closed, and the restart is tried again from the same state. At any other time, an exception in
    `advanced`, `finished`, `configure` or `snapshot` fails the run, whatever the policy.

    Raises: GraphError for a policy that does not exist, for numbers below 0, and if only one of "restart_group" and
    `group` is given.
    """

    policy: Policy = "escalate"
    max_restarts: int = 3
    backoff: float = 1.0
    quiet: float = 60.0
    group: str | None = None

    if TYPE_CHECKING:  # callers may pass durations, which `__post_init__` turns into seconds

        def __init__(
            self,
            *,
            policy: Policy = "escalate",
            max_restarts: int = 3,
            backoff: Duration = 1.0,
            quiet: Duration = 60.0,
            group: str | None = None,
        ) -> None: ...

    def __post_init__(self) -> None:
        for name in ("backoff", "quiet"):
            object.__setattr__(self, name, seconds_if_duration("Supervision", name, getattr(self, name)))
        if self.policy not in get_args(Policy):
            raise GraphError(f"{self.policy!r} is not a supervision policy; use one of {', '.join(get_args(Policy))}")
        if min(self.max_restarts, self.backoff, self.quiet) < 0:
            raise GraphError(f"{self}: max_restarts, backoff and quiet must be 0 or more")
        if (self.policy == "restart_group") != (self.group is not None):
            raise GraphError(f"{self}: group= and the policy restart_group need each other")


ESCALATE = Supervision()
"""The default, for nodes that `supervise=` does not name."""


def guarantee_under(supervision: Supervision | None, promised: str, *, keeps_refused: bool) -> str:
    """Return the delivery guarantee of a sink that has `promised` one, given that its policy may drop items.

    `keeps_refused` says whether the sink's port `error` is connected, so that a refused item is not lost.
    """
    policy = (supervision or ESCALATE).policy
    if policy == "escalate" or (policy == "skip" and keeps_refused):
        return promised
    # Items may be lost now. A sink that never doubles an item still promises that; any other promises nothing.
    return "at most once" if promised in ("effectively once", "exactly once", "at most once") else "best effort"


def as_supervisions(
    kind: Literal["graph", "part"], owner: str, nodes: Iterable[str], given: Mapping[str, Supervision | Policy]
) -> dict[str, Supervision]:
    """Return the Supervision of each node that has one. Raises: GraphError if the owner has no such node."""
    if not hasattr(given, "items"):
        raise GraphError(f'{kind} {owner!r}: supervise= needs a policy for each node, such as {{"parse": "skip"}}')
    known = dict.fromkeys(nodes)
    if unknown := [name for name in given if name not in known]:
        hint = did_you_mean(unknown[0], known, f"its nodes are {', '.join(known)}")
        raise GraphError(
            f"{kind} {owner!r}: supervise= names {', '.join(unknown)}, but the {kind} has no such node; {hint}"
        )
    return {name: each if isinstance(each, Supervision) else Supervision(policy=each) for name, each in given.items()}
