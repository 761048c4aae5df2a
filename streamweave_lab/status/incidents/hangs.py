"""What a view needs in order to offer `set_aside` with the incident of a hang. It comes from the facts of reasons."""

from __future__ import annotations

from typing import Literal, NamedTuple

from streamweave_lab.status.condition import reasons_of
from streamweave_lab.status.document import Status

CallsIn = Literal["coroutines", "threads", "processes"]
"""Where calls run. To end one, a coroutine is cancelled, a thread is abandoned, and a process is killed."""


class HangingNode(NamedTuple):
    """A node with a call that hangs."""

    has_error_edge: bool
    """Without one, `set_aside` is refused."""
    is_in_threads: bool
    """Whether the call goes on after it was set aside, and may still take effect."""


def hanging_nodes(status: Status) -> dict[str, HangingNode]:
    """Return the nodes that have a call to set aside, by name. A run of a release without `set_aside` has none."""
    return {
        facts["node"]: HangingNode(facts["error_edge"] == "connected", facts["calls_in"] == "threads")
        for _, _, facts in reasons_of(status, "hanging_item")
        if "error_edge" in facts
    }
