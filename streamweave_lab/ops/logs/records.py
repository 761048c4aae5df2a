"""Turn the events of runs into log records, with one of three sets of field names, and hold repeated events back."""

from __future__ import annotations

import builtins
import os
import re
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from streamweave_lab import errors
from streamweave_lab.graph.items.redaction import QUOTE_NO_ITEM
from streamweave_lab.ops.identity import instance_id, resource, service_name
from streamweave_lab.status.document import EventStatus

WITH_ITEMS = "its text may quote an item; to see it, log with items, as STREAMWEAVE_LOG=info,items"

_ERROR = re.compile(r": ([A-Za-z_]\w*)\(.*", re.DOTALL)
"""Finds the repr of an error, which a user's node may have put into its own message."""
_RAISED = re.compile(r'^  File "([^"\n]*)", line (\d+), in (\S+)\n(?:    .*\n)*(?:([A-Za-z_][\w.]*)(?::|$))?', re.M)
"""Finds file, line, function and error type in a traceback."""

_OWN_ERRORS = frozenset(f"{kind.__module__}.{kind.__qualname__}" for kind in QUOTE_NO_ITEM)
_OUTSIDE = tuple(
    f"{Path(errors.__file__).parent / package}{os.sep}" for package in ("connector_base", "connectors", "state")
)
"""The packages whose errors from the system are about a file or a database, and never quote an item."""

Fields = dict[str, Any]
Key = tuple[str | None, str, str | None, str | None]
"""Graph, event, node and port: events that have these in common count as the same."""


@dataclass(frozen=True, slots=True)
class Record:
    """An event, with what is known only when it happens, and on its thread."""

    graph: str | None
    event: EventStatus
    at: float
    """Wall time, in seconds. The event has the time of its run, which may be virtual."""
    suppressed: int = 0
    """How many of the same events were held back before this one."""
    trace: tuple[str, str] | None = None
    """The ids of the trace and the span, in hexadecimal."""
    lost: int | None = None

    @property
    def key(self) -> Key:
        """Return what this event has in common with its repetitions."""
        return (self.graph, self.event.event, self.event.node, self.event.port)


def fields(record: Record, *, items: bool) -> Fields:
    """Return the fields that have a value, in their documented order.

    Only with `items` they include the item, and texts that may quote it.
    """
    event = record.event
    trace_id, span_id = record.trace or (None, None)
    error_type, error_at = raised(event.traceback)
    found = {
        "timestamp": _rfc3339(record.at),
        "level": event.level,
        "target": f"streamweave_lab.{event.event.partition('.')[0]}",
        "event": event.event,
        "message": message(event, items=items),
        "cause": event.cause,
        "graph_id": record.graph,
        "virtual_seconds": None if event.at == record.at else event.at,
        "node_id": event.node,
        "port": event.port,
        "request_id": event.request_id,
        "trace_id": trace_id,
        "span_id": span_id,
        "by": event.by,
        "why": event.why,
        "dropped": event.dropped,
        "suppressed": record.suppressed or None,
        "lost": record.lost,
        "error_type": error_type,
        "error_at": error_at,
        "item": event.item if items else None,
        "traceback": event.traceback if items else None,
    }
    return {name: value for name, value in found.items() if value is not None}


def message(event: EventStatus, *, items: bool) -> str:
    """Return the event's message. Without `items` it only names an error, whose text may quote the item."""
    if event.event == "run.previous" and not items:
        return _with_type_only(event)
    may_quote = event.event.startswith("node.") and event.event != "node.hanging"
    if items or not may_quote or _quotes_no_item(event.traceback):
        return event.message
    named = _ERROR.sub(r": \1", _with_type_only(event))
    # After a failed node the log may be all that is left of a service, so the message says how to see more.
    return f"{named}; {WITH_ITEMS}" if event.event == "node.failed" else named


def _with_type_only(event: EventStatus) -> str:
    """Return the message with the error's type in place of the quoted error."""
    if event.error and event.error in event.message:
        kind = event.error.partition("(")[0]
        return event.message.replace(event.error, kind if kind.isidentifier() else "an error")
    quotes = event.error or event.traceback is not None or event.item is not None
    return f"{event.node}: an error" if quotes and not _ERROR.search(event.message) else event.message


def _quotes_no_item(traceback: str | None) -> bool:
    """Return whether the error is about something outside, such as a file that cannot be written."""
    found = list(_RAISED.finditer(traceback or ""))
    if not found:
        return False
    path, _, _, kind = found[-1].groups()
    if kind in _OWN_ERRORS:
        return True
    known = getattr(builtins, kind or "", None)
    is_from_system = (isinstance(known, type) and issubclass(known, OSError)) or kind == "sqlite3.OperationalError"
    return is_from_system and path.startswith(_OUTSIDE)


def raised(traceback: str | None) -> tuple[str | None, str | None]:
    """Return the type of the error at the end of a traceback, and its place, such as "prices.py:12 in parse"."""
    found = list(_RAISED.finditer(traceback or ""))
    if not found:
        return None, None
    path, line, function, kind = found[-1].groups()
    return kind, f"{path.replace(chr(92), '/').rpartition('/')[2]}:{line} in {function}"


def _rfc3339(seconds: float) -> str:
    """Return a time in UTC, to the microsecond."""
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def current_trace() -> tuple[str, str] | None:
    """Return the ids of the current OpenTelemetry trace and span. Costs nothing if OpenTelemetry is not in use."""
    api: Any = sys.modules.get("opentelemetry.trace")
    if api is None:
        return None
    context = api.get_current_span().get_span_context()
    if not context.is_valid:
        return None
    return f"{context.trace_id:032x}", f"{context.span_id:016x}"


# --- Field names ---

ECS_VERSION = "8.17.0"
_SEVERITY = {"debug": ("DEBUG", 5), "info": ("INFO", 9), "warning": ("WARN", 13), "error": ("ERROR", 17)}
"""OpenTelemetry's text and number of each level."""

_ECS = {
    "event": "event.action",
    "target": "log.logger",
    "request_id": "http.request.id",
    "trace_id": "trace.id",
    "span_id": "span.id",
    "error_type": "error.type",
    "traceback": "error.stack_trace",
}
_OTEL = {"error_type": "exception.type", "traceback": "exception.stacktrace"}
_OWN = "streamweave."
"""The prefix of fields that a schema does not have."""


def _unchanged(fields: Fields) -> Fields:
    return fields


def _ecs(fields: Fields) -> Fields:
    """Return the fields as in the Elastic Common Schema, with dotted names at the top level, as its loggers do."""
    first = ("timestamp", "level", "message")
    service = {"service.name": service_name(fields.get("graph_id")), "service.node.name": instance_id()}
    return {
        "@timestamp": fields["timestamp"],
        "log.level": fields["level"],
        "message": fields["message"],
        "ecs.version": ECS_VERSION,
        "event.kind": "event",
        "event.dataset": "streamweave.events",
        **service,
        **{_ECS.get(name, _OWN + name): value for name, value in fields.items() if name not in first},
    }


def _otel(fields: Fields) -> Fields:
    """Return the fields as in OpenTelemetry's log data model."""
    text, number = _SEVERITY[fields["level"]]
    model = {"timestamp", "level", "message", "event", "target", "trace_id", "span_id"}
    ids = {"TraceId": fields.get("trace_id"), "SpanId": fields.get("span_id")}
    return {
        "Timestamp": _nanoseconds(fields["timestamp"]),
        **{name: value for name, value in ids.items() if value is not None},
        "SeverityText": text,
        "SeverityNumber": number,
        "EventName": fields["event"],
        "Body": fields["message"],
        "Resource": {
            **resource(),
            "service.instance.id": instance_id(),
            "service.name": service_name(fields.get("graph_id")),
        },
        "InstrumentationScope": {"Name": fields["target"]},
        "Attributes": {_OTEL.get(name, _OWN + name): value for name, value in fields.items() if name not in model},
    }


def _nanoseconds(timestamp: str) -> int:
    """Return the nanoseconds since 1970, exactly: a float of this size is not precise enough."""
    at = datetime.fromisoformat(timestamp)
    return int(at.replace(microsecond=0).timestamp()) * 1_000_000_000 + at.microsecond * 1000


PROFILES: dict[str, Callable[[Fields], Fields]] = {"default": _unchanged, "ecs": _ecs, "otel": _otel}
"""For each profile, the function that renames the fields."""


# --- Repeated events ---


@dataclass
class _Seen:
    since: float
    passed: int = 1
    suppressed: int = 0
    last: Record | None = None
    """The last record that was held back."""


class RepeatLimiter:
    """Passes the first `burst` of the same events within `seconds`, and counts the others."""

    def __init__(self, burst: int = 5, seconds: float = 10.0) -> None:
        self._burst, self._seconds = burst, seconds
        self._seen: dict[Key, _Seen] = {}

    def admit(self, record: Record) -> Record | None:
        """Return the record, with the number of those held back before it; None if it is held back itself.

        The events that the engine has suppressed already are counted too.
        """
        seen = self._seen.get(record.key)
        if seen is None or abs(record.at - seen.since) >= self._seconds:
            self._seen[record.key] = _Seen(record.at)
            return replace(record, suppressed=record.suppressed + seen.suppressed) if seen else record
        if seen.passed < self._burst:
            seen.passed += 1
            return record
        seen.suppressed += 1 + record.suppressed
        seen.last = record
        return None

    def take_pending(self, graph: str) -> list[Record]:
        """Return the last record of each kind that was held back of `graph` ("": of all), and forget its events."""
        return self._take([key for key in self._seen if graph in ("", key[0])])

    def take_due(self, now: float) -> list[Record]:
        """Return the same for every kind whose `seconds` have passed at wall time `now`."""
        return self._take([key for key, seen in self._seen.items() if abs(now - seen.since) >= self._seconds])

    def _take(self, keys: Iterable[Key]) -> list[Record]:
        seen = [self._seen.pop(key) for key in keys]
        return [replace(s.last, suppressed=s.suppressed - 1) for s in seen if s.last is not None and s.suppressed]


__all__ = ["PROFILES", "Record", "RepeatLimiter", "current_trace", "fields", "message", "raised"]
