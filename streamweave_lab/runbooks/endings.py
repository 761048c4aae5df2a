"""Find out how the processes of a service ended (killed, failed, drained …), for the runbooks and the diagnosis.

There are two witnesses. The record is the history that runs keep in their checkpoint store; it already has one `RunEnd`
for each process. The log is text with one JSON event a line; the second half of this file replays it into the same
`RunEnd`s. Whichever knows the later process is used. A log's "profile" is its format, which names the fields.

In a `RunEnd`, `how` is "running" until the process has ended, and `heard_at` is its last sign of life. A process that
is gone without a final event counts as killed.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import printable
from streamweave_lab.recording.reading import SeveralGraphsError
from streamweave_lab.status.ending import end_of_event
from streamweave_lab.status.older import event_code, printed_code, printed_refusal
from streamweave_lab.status.run_end import RunEnd, as_killed

if TYPE_CHECKING:
    from streamweave_lab.jupyter.opened_record import OpenedRecord
    from streamweave_lab.recording.reading import Record

Kind = Literal["killed", "node_failed", "failed", "refused", "drain_timed_out", "planned", "running", "unknown"]
"""How a process ended. "drain_timed_out" is also a suspend that was not completed. A "running" one has not ended."""

_KIND_BY_HOW: dict[str, Kind] = {
    "killed": "killed",
    "failed": "failed",
    "refused": "refused",
    "timed_out": "drain_timed_out",
    "not_suspended": "drain_timed_out",
    "finished": "planned",
    "drained": "planned",
    "suspended": "planned",
    "stopped": "planned",
    "running": "running",
}
_SENTENCES: dict[Kind, str] = {
    "killed": "The process ended without a last event, so it was probably killed.",
    "node_failed": "A node failed, and ended the run.",
    "failed": "The run failed, or could not start.",
    "refused": "The run could not start.",
    "drain_timed_out": "A drain or a suspend timed out, or was cut short.",
    "planned": "The run finished, or somebody ended it.",
    "running": "The last process has not ended.",
    "unknown": "No end of a run was found. Check `store`, `log_command`, and that the service logs at the level info.",
}
_STATE_AFTER_EVENT = {
    "run.starting": "starting",
    "run.started": "running",
    "run.draining": "draining",
    "run.suspending": "suspending",
}
_PRINTED_REFUSAL = "printed"
"""The made-up event name of a plain line with which a command refuses to start."""


@dataclass(frozen=True)
class ProcessEnding:
    """How a process ended, with the message of the event that says so. A notebook's cell shows both."""

    kind: Kind
    message: str = ""

    def __repr__(self) -> str:
        return printable(f"{_SENTENCES[self.kind]}\n{self.message}".strip())


async def record_in(store: str, graph: str = "") -> OpenedRecord | None:
    """Return the record in a store, which a cell shows in the console. If there is none, print why."""
    try:
        if store:
            return await asyncio.to_thread(sw.open_record, store, graph or None)
        print("Fill in `store` to see the record of the last runs.")
    except SeveralGraphsError as error:
        print(printable(f"The store has the records of several graphs; choose one of {error.names} as `graph_name`."))
    except StateError as error:
        print(printable(f"There is no record to show: {error}"))
    return None


def last_ending(
    log: str, *, has_ended: bool | None = None, record: OpenedRecord | Record | None = None
) -> ProcessEnding:
    """Return the newest end of a process in `log` and `record`. The log may have any profile, and text before a line.

    `has_ended` says whether the last process is gone; None if that is not known. If it is gone, its silence counts as a
    kill. If it still runs, this returns the end of the one before. An end is "planned" only if no later process may
    have died unseen.
    """
    ends = process_ends(log, () if record is None else record.ends, has_ended=bool(has_ended))
    if ends and ends[-1].how == "running" and not has_ended:
        is_alive = has_ended is False or (record is not None and record.ends[-1].how == "running")
        ends = ends[:-1]  # the last process has no end to report
        if ends and kind_of(ends[-1]) == "planned" and not is_alive:
            return ProcessEnding("unknown", "A later process has started, and it may still run.")
    return ProcessEnding(kind_of(ends[-1]), f"the run {ends[-1]}") if ends else ProcessEnding("unknown")


def kind_of(end: RunEnd) -> Kind:
    """Return the kind of one process's end, which is coarser than its `how`."""
    kind = _KIND_BY_HOW.get(end.how, "unknown")
    if kind == "failed" and end.node:
        return "node_failed"
    if kind == "planned" and end.problem_code:  # its last checkpoint is missing, so its exit code is 70
        return "failed"
    return kind


def process_ends(log: str, recorded: Sequence[RunEnd] = (), *, has_ended: bool = False) -> list[RunEnd]:
    """Return the processes of a service, oldest first, from the log or the record: whichever knows the later one.

    `has_ended` says that the last process of the log is gone.
    """
    logged = _logged_ends(log, has_ended)
    if not logged or (recorded and _is_record_current(recorded[-1], logged[-1])):
        return list(recorded)
    return logged


def _is_record_current(recorded: RunEnd, logged: RunEnd) -> bool:
    """Return whether to prefer the record: its last process is the same as that of the log, or a later one."""
    if logged.heard_at is None or recorded.heard_at is None or recorded.how == "unknown":
        return False
    if logged.how in ("killed", "running"):  # the log may have too high a level to show an end
        # A killed process may have lived on for the time between two writes to its record.
        silence = recorded.silent_seconds if recorded.how == "killed" else 0.0
        return recorded.how == "running" or recorded.heard_at + silence >= logged.heard_at
    return (recorded.started_at or 0.0) > logged.heard_at  # the log shows an end, so only a later process wins


# --- The log ---


class _LoggedEvent(NamedTuple):
    """One event in the log."""

    event: str
    message: str
    at: float | None
    """Wall time in seconds."""
    cause: str | None
    """The event's field "cause", which says why a run has ended."""
    node: str | None
    code: str | None = None


def _logged_ends(log: str, has_ended: bool) -> list[RunEnd]:
    """Return one end for each process in a log, oldest first. Only the last may still run, unless it `has_ended`."""
    ends: list[RunEnd] = []
    for line in events_in_log(log):
        if not ends or _is_next_process(ends[-1], line):
            state = "starting" if line.event == _PRINTED_REFUSAL else "running"
            ends.append(RunEnd("running", started_at=line.at, state=state))
        if ends[-1].how == "running" or line.event == "run.refused":  # otherwise keep the first reason for its end
            ends[-1] = _with_event(ends[-1], line)
    if has_ended:
        return [as_killed(end) for end in ends]
    return [as_killed(end) for end in ends[:-1]] + ends[-1:]


def _is_next_process(last: RunEnd, line: _LoggedEvent) -> bool:
    """Return whether a line comes from a new process, and not from the one that `last` describes so far."""
    if line.event == "run.started":  # it belongs to the last process only if that was starting
        return last.how != "running" or last.state != "starting"
    if line.event == _PRINTED_REFUSAL:  # after a refusal or a failure it only repeats that
        return last.how not in ("running", "refused", "failed")
    if line.event == "run.refused":  # a start that has failed logs its refusal afterwards
        return last.how != "running" and (last.how, last.state) != ("failed", "starting")
    if line.event in ("node.failed", "run.failed"):
        return last.how != "running"
    return line.event == "run.starting"


def _with_event(end: RunEnd, line: _LoggedEvent) -> RunEnd:
    """Return what is known of a process after one more of its events."""
    if line.event == _PRINTED_REFUSAL:
        # The printed line is a refusal only if the process has logged no event before it.
        is_first = end.heard_at is None and end.state == "starting"
        refused = replace(end, how="refused", heard_at=line.at, summary=line.message, problem_code=line.code)
        return refused if is_first else end
    end = replace(end, heard_at=line.at, state=_STATE_AFTER_EVENT.get(line.event, end.state))
    if line.event == "node.failed":
        return replace(end, node=line.node or "a node", error=line.message, problem_code=line.code)
    how = "refused" if line.event == "run.refused" else end_of_event(line.event, line.cause)
    if how is None:  # this event does not end a run
        return end
    if how in ("failed", "refused"):
        return replace(end, how=how, summary=end.error or line.message, problem_code=end.problem_code or line.code)
    if how == "stopped" and end.state == "suspending":  # it was stopped before its checkpoint was written
        how = "not_suspended"
    return replace(
        end, how=how, summary=f"has ended: {line.message}", problem_code="other" if line.code == "unsaved" else None
    )


def events_in_log(log: str) -> Iterator[_LoggedEvent]:
    """Yield the events in a log. The alternative keys are those of the different profiles."""
    at = None  # a plain line has no time, and gets that of the event before it
    for line in log.splitlines():
        if "{" not in line and (printed := printed_refusal(line)):
            yield _LoggedEvent(_PRINTED_REFUSAL, printed, at, cause=None, node=None, code=printed_code(printed))
        try:
            entry = json.loads(line[line.index("{") :])
        except (ValueError, RecursionError):  # a line of systemd, or one that the graph has printed
            continue
        if event := entry.get("event") or entry.get("event.action") or entry.get("EventName"):
            message = str(entry.get("message") or entry.get("Body") or "")
            at = _time_of(entry)
            code = _field(entry, "code") or event_code(str(event), message)
            yield _LoggedEvent(str(event), message, at, _field(entry, "cause"), _field(entry, "node_id"), code)


def _field(entry: dict[str, Any], name: str) -> str | None:
    """Return a field of a log entry, wherever its profile puts it."""
    fields = entry["Attributes"] if isinstance(entry.get("Attributes"), dict) else entry
    value = fields.get(name) or fields.get(f"streamweave.{name}")
    return None if value is None else str(value)


def _time_of(entry: dict[str, Any]) -> float | None:
    """Return the wall time of a log entry in seconds; None if it has none that can be read."""
    with suppress(KeyError, TypeError, ValueError, OverflowError):
        if "Timestamp" in entry:
            return int(entry["Timestamp"]) / 1e9
        return datetime.fromisoformat(entry.get("timestamp") or entry["@timestamp"]).timestamp()
    return None
