"""Read from the record and the log of a service how its last process ended."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

import streamweave_lab as sw
from streamweave_lab.errors import StateError
from streamweave_lab.showing import printable

if TYPE_CHECKING:
    from streamweave_lab.jupyter.opened_record import OpenedRecord

Kind = Literal["killed", "node_failed", "failed", "drain_timed_out", "planned", "unknown"]

_KINDS: dict[str, Kind] = {
    "run.failed": "failed",
    "run.drain_timed_out": "drain_timed_out",
    "run.drained": "planned",
    "run.stopped": "planned",
}
_SENTENCES: dict[Kind, str] = {
    "killed": "The process ended without a last event, so it was probably killed.",
    "node_failed": "A node failed, and ended the run.",
    "failed": "The run failed, or could not start.",
    "drain_timed_out": "A drain timed out.",
    "planned": "The run finished, or somebody ended it.",
    "unknown": "No end of a run was found. Check `store`, `log_command`, and that the service logs at the level info.",
}


@dataclass(frozen=True)
class Ending:
    """How a process ended, with the message of the event that says so. A cell shows both."""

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
    except StateError as error:
        print(printable(f"There is no record to show: {error}".replace("with graph=", "as `graph_name`")))
    return None


def last_ending(log: str, *, has_ended: bool = False, record: OpenedRecord | None = None) -> Ending:
    """Return the newest end of a process in `log`, which may have any profile, and text before each record.

    Without `has_ended`, the last process of the log may still run, so its silence does not count as a kill. If the log
    shows no end, `record` is asked. The log comes first, because only it knows of starts that were refused.
    """
    ending, is_running, failure = Ending("unknown"), False, None
    for event, message in _events(log):
        if event == "run.started":
            ending, is_running, failure = Ending("killed") if is_running else ending, True, None
        elif event == "node.failed":
            failure = Ending("node_failed", message)
        elif event == "run.failed":
            ending, is_running, failure = failure or Ending("failed", message), False, None
        elif event in _KINDS:
            if is_running or ending.kind == "unknown":  # the first of several last events has the reason
                ending, is_running = Ending(_KINDS[event], message), False
        elif ending.kind == "unknown":  # the start of this process is before the first line
            is_running = True
    if is_running and has_ended:
        return Ending("killed")
    return _recorded_ending(record) if record is not None and ending.kind == "unknown" else ending


def _recorded_ending(record: OpenedRecord) -> Ending:
    end = next((run.end for run in reversed(record.runs) if run.end.how != "running"), None)
    if end is None or end.how == "unknown":
        return Ending("unknown")
    failed: Kind = "node_failed" if end.node else "failed"
    kinds: dict[str, Kind] = {"killed": "killed", "failed": failed, "timed_out": "drain_timed_out"}
    return Ending(kinds.get(end.how, "planned"), f"the run {end}")


def _events(log: str) -> Iterator[tuple[str, str]]:
    for line in log.splitlines():
        try:
            record = json.loads(line[line.index("{") :])
        except ValueError:  # a line of systemd, or one that the graph has printed
            continue
        if event := record.get("event") or record.get("event.action") or record.get("EventName"):
            yield str(event), str(record.get("message") or record.get("Body") or "")
