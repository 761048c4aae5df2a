"""The table of verbs. One row gives a verb's request, its report and its route.

`ask`, the HTTP server and its client, the console's buttons, `%weave` and the commands read it. A new verb needs its
name and its row here, and a typed method on each kind of run.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Literal

from streamweave_lab.config.diff import Plan
from streamweave_lab.engine.previewing.answer import Preview
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.repair.reports import Discarded, Reprocessed
from streamweave_lab.engine.repair.set_aside import SetAside
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.engine.verbs.requests import (
    Body,
    ConfigureBody,
    EmptyBody,
    LettersBody,
    MuteBody,
    NodeBody,
    PauseBody,
    PreviewBody,
    ReloadBody,
    ReprocessBody,
    RollbackBody,
    SavepointBody,
    StepBody,
    TapBody,
    TimeoutBody,
    TuneBody,
    UnmuteBody,
)
from streamweave_lab.state.savepoints import Savepoint
from streamweave_lab.status.incidents.incident import IncidentStatus

Verb = Literal[
    "drain",
    "suspend",
    "stop",
    "reload",
    "configure",
    "plan",
    "checkpoint",
    "pause",
    "step",
    "resume",
    "tap",
    "rollback",
    "savepoint",
    "tune",
    "remove_breakpoint",
    "mute",
    "unmute",
    "reprocess",
    "discard",
    "set_aside",
    "preview",
]
"""The names in the table, for type checkers."""


@dataclass(frozen=True)
class VerbRow:
    """What is the same of a verb on every kind of run."""

    name: Verb
    """The name of its method. Its route is /<name>."""
    request: type[Body]
    report: Any
    """The class of what its method returns; None if it returns nothing."""
    summary: str
    method: Literal["POST", "GET"] = "POST"
    """A POST begins an operation, which the client can poll. A GET changes nothing, and answers with the report."""
    ends_run: bool = False
    has_button: bool = False
    """Whether a page of the console may ask for it directly. A reload goes through its plan."""
    has_free_keywords: bool = False
    """Whether its method takes the user's own names as keywords, which its request holds in one member."""
    is_optional: bool = False
    """Whether a kind of run may lack its method. Only that method can make a request of its arguments."""
    shows_items: bool = False
    """Whether its report has items of the stream, and so can be large."""

    def takes(self, member: str) -> bool:
        """Return whether its request has this member, such as "timeout"."""
        return member in self.request.model_fields


_ROWS = (
    VerbRow(
        "drain",
        TimeoutBody,
        Drained,
        "Take in nothing new, finish everything, and stop",
        ends_run=True,
        has_button=True,
    ),
    VerbRow(
        "suspend",
        TimeoutBody,
        Checkpointed,
        "Save everything in a checkpoint, and stop",
        ends_run=True,
        has_button=True,
    ),
    VerbRow(
        "stop", EmptyBody, Stopped, "Stop now; items in flight are dropped and counted", ends_run=True, has_button=True
    ),
    VerbRow("plan", EmptyBody, Plan, "What a reload would change", method="GET"),
    VerbRow("reload", ReloadBody, Reloaded, "Read the configuration's sources again, and apply the changes"),
    VerbRow(
        "configure", ConfigureBody, Reloaded, "Change values of the configuration, on a barrier", has_free_keywords=True
    ),
    VerbRow(
        "tune", TuneBody, Reloaded, "Change arguments of nodes, such as a concurrency or a lag", has_free_keywords=True
    ),
    VerbRow(
        "preview",
        PreviewBody,
        Preview,
        "Show what other settings would do to the next items; change nothing",
        is_optional=True,
        shows_items=True,
    ),
    VerbRow("rollback", RollbackBody, Reloaded, "Go back to an earlier configuration version"),
    VerbRow("checkpoint", EmptyBody, Checkpointed, "Save the state of the whole graph", has_button=True),
    VerbRow(
        "savepoint",
        SavepointBody,
        Savepoint,
        "Save the state of the whole graph under a name, and keep it",
        has_button=True,
    ),
    VerbRow("pause", PauseBody, None, "Pause the run, now or at a breakpoint", has_button=True),
    VerbRow("remove_breakpoint", EmptyBody, None, "Remove the breakpoint", has_button=True),
    VerbRow("resume", EmptyBody, None, "Resume a paused run", has_button=True),
    VerbRow("step", StepBody, Stepped, "Let a paused run process some items", has_button=True),
    VerbRow("tap", TapBody, Tapped, "Show items that pass some ports", shows_items=True),
    VerbRow(
        "mute",
        MuteBody,
        IncidentStatus,
        "Mute an incident for a while, or declare it normal",
        has_button=True,
        is_optional=True,
    ),
    VerbRow("unmute", UnmuteBody, IncidentStatus, "End the mute of an incident", has_button=True, is_optional=True),
    VerbRow(
        "reprocess",
        ReprocessBody,
        Reprocessed,
        "Give dead letters to their nodes again",
        has_button=True,
        is_optional=True,
    ),
    VerbRow(
        "discard",
        LettersBody,
        Discarded,
        "Give up dead letters, and count them as dropped",
        has_button=True,
        is_optional=True,
    ),
    VerbRow(
        "set_aside",
        NodeBody,
        SetAside,
        "End hanging calls; their items leave by `error`",
        has_button=True,
        is_optional=True,
    ),
)
VERBS: dict[str, VerbRow] = {row.name: row for row in _ROWS}


def row_of(verb: object) -> VerbRow:
    """Return the row of a verb. Raises: ValueError for a word that is not a verb."""
    if not isinstance(verb, str) or verb not in VERBS:
        raise ValueError(f"{verb!r} is not a verb of a run; use one of {', '.join(VERBS)}")
    return VERBS[verb]
