"""Turn the events of runs into the fields of log lines, and hold back events that repeat often.

A Log wraps each event in a WaitingEvent and passes it through a RepeatLimiter. Then `fields` makes a dictionary of it,
and a function of PROFILES renames the keys for the chosen log schema.

*Items* are the user's data that flows through a run, and may be private. The text of an error often quotes the item
that caused it. So unless a log was opened with `items`, messages name only the type of an error. The package's
own sentences about a server stay, without what they quote from it.
"""

from __future__ import annotations

import builtins
import os
import re
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, NamedTuple

from streamweave_lab.errors import AwayError, GapError, ServerError
from streamweave_lab.graph.items.redaction import QUOTE_NO_ITEM, without_quotes
from streamweave_lab.helpers.installation import PACKAGE_FOLDER
from streamweave_lab.helpers.tracebacks.own_line import frames_in
from streamweave_lab.ops.identity import instance_id, resource, service_name
from streamweave_lab.status.document import EventStatus
from streamweave_lab.status.signals.rules import BROKEN_RULE

WITH_ITEMS = "its text may quote an item; to see it, log with items, as STREAMWEAVE_LOG=info,items"
"""The hint that follows the message of a failed node whose error text was removed."""

_ERROR_REPR = re.compile(r": ([A-Za-z_]\w*)\(.*", re.DOTALL)
"""Finds the repr of an error, which a user's node may have put into its own message."""
_TRACEBACK_FRAME = re.compile(
    r'^  File "([^"\n]*)", line \d+, in \S+\n(?:    .*\n)*(?:([A-Za-z_][\w.]*)(?::|$))?', re.M
)
"""Finds the file and the error type in a traceback."""

_ERRORS_WITHOUT_ITEMS = frozenset(f"{kind.__module__}.{kind.__qualname__}" for kind in QUOTE_NO_ITEM)
"""The full names of the package's errors whose text never contains an item."""
_ERRORS_OF_SERVERS = tuple(f"{kind.__name__}: " for kind in (AwayError, GapError, ServerError))
"""How an event names the errors in which connectors quote outside text only in parentheses."""
_IO_FOLDERS = tuple(f"{PACKAGE_FOLDER / package}{os.sep}" for package in ("connector_base", "connectors", "state"))
"""The packages whose errors from the system are about a file or a database, and never quote an item."""

Fields = dict[str, Any]
Key = tuple[str | None, str, str | None, str | None]
"""Graph, event, node and port: events that have these in common count as the same."""


@dataclass(frozen=True, slots=True)
class WaitingEvent:
    """An event that waits to be written, with the facts that must be captured at its time and on its thread."""

    graph: str | None
    """The name of the run; None for a line about the log itself."""
    event: EventStatus
    at: float
    """Wall time, in seconds. The event has the time of its run, which may be virtual."""
    suppressed: int = 0
    """How many of the same events were held back before this one."""
    trace: tuple[str, str] | None = None
    """The ids of the trace and the span, in hexadecimal."""
    lost: int | None = None
    """Only for the event "log.lines_lost": how many lines are missing."""

    @property
    def key(self) -> Key:
        """Return what this event has in common with its repetitions."""
        return (self.graph, self.event.event, self.event.node, self.event.port)


def fields(record: WaitingEvent, *, items: bool) -> Fields:
    """Return the fields that have a value, in their documented order.

    The item, and texts that may quote it, are included only with `items`.
    """
    event = record.event
    trace_id, span_id = record.trace or (None, None)
    error_type, error_at = raised(event.traceback)
    all_fields = {
        "timestamp": _rfc3339(record.at),
        "level": event.level,
        "target": f"streamweave_lab.{event.event.partition('.')[0]}",
        "event": event.event,
        "message": message(event, items=items),
        "cause": event.cause,
        "code": event.code,
        "incident": event.subject if event.event.startswith("incident.") else None,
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
    return {name: value for name, value in all_fields.items() if value is not None}


def message(event: EventStatus, *, items: bool) -> str:
    """Return the event's message. Without `items`, an error in it is cut to its type: its text may quote an item."""
    if event.event == "run.previous" and not items:  # it may repeat the error that ended the run before
        return _message_with_error_type(event)
    if event.error and not items and (event.code == BROKEN_RULE or event.event.startswith(("incident.", "finding."))):
        return _message_without_quote(event, event.error)
    may_quote = event.event.startswith("node.") and event.event != "node.hanging"  # a hang has no error
    if items or not may_quote or _quotes_no_item(event.traceback):
        return event.message
    if event.error and event.error in event.message and _is_about_server(event.error, event.traceback):
        return event.message.replace(event.error, without_quotes(event.error))
    # The pattern turns ": ValueError(…" and all after it into ": ValueError".
    redacted = _ERROR_REPR.sub(r": \1", _message_with_error_type(event))
    # After a failed node the log may be all that is left of a service, so the message says how to see more.
    return f"{redacted}; {WITH_ITEMS}" if event.event == "node.failed" else redacted


def _message_without_quote(event: EventStatus, quote: str) -> str:
    """Return the sentence of a finding or an incident without the part that quotes an item, a key or an error."""
    if quote not in event.message:  # masking may have changed it, so none of the message is safe
        return f"{event.node or 'the run'}: {'a rule is broken' if event.code == BROKEN_RULE else event.code}"
    if event.code == BROKEN_RULE:
        return event.message.replace(f"{quote}; ", "").replace(quote, "…")
    if quote.startswith("; "):  # a whole clause
        return event.message.replace(quote, "")
    kind, parenthesis, _ = quote.partition("(")
    return event.message.replace(quote, kind if parenthesis and kind.isidentifier() else "…")


def _message_with_error_type(event: EventStatus) -> str:
    """Return the message with the error's type in place of the quoted error."""
    if event.error and event.error in event.message:
        kind = event.error.partition("(")[0]
        return event.message.replace(event.error, kind if kind.isidentifier() else "an error")
    is_about_error = event.error or event.traceback is not None or event.item is not None
    if is_about_error and not _ERROR_REPR.search(event.message):
        return f"{event.node}: an error"  # the error cannot be located in the message, so none of it is safe
    return event.message


class _Origin(NamedTuple):
    """The file of a traceback's last frame, and the type of the error that was raised there."""

    path: str
    error_type: str | None


def _find_origin(traceback: str | None) -> _Origin | None:
    frames = list(_TRACEBACK_FRAME.finditer(traceback or ""))
    return _Origin(*frames[-1].groups()) if frames else None


def _quotes_no_item(traceback: str | None) -> bool:
    """Return whether the error's text is known to be free of items, as when a file cannot be written."""
    origin = _find_origin(traceback)
    if origin is None:
        return False
    if origin.error_type in _ERRORS_WITHOUT_ITEMS:
        return True
    builtin = getattr(builtins, origin.error_type or "", None)
    is_os_error = isinstance(builtin, type) and issubclass(builtin, OSError)
    is_from_system = is_os_error or origin.error_type == "sqlite3.OperationalError"
    return is_from_system and origin.path.startswith(_IO_FOLDERS)


def _is_about_server(error: str, traceback: str | None) -> bool:
    """Return whether one of our connectors has raised this about its server. A user's ServerError may quote an item."""
    origin = _find_origin(traceback)
    return origin is not None and origin.path.startswith(_IO_FOLDERS) and error.startswith(_ERRORS_OF_SERVERS)


def raised(traceback: str | None) -> tuple[str | None, str | None]:
    """Return the type of the error at the end of a traceback, and the user's line, as in "prices.py:12 in parse"."""
    origin = _find_origin(traceback)
    frames = frames_in(traceback or "")
    if origin is None or not frames:
        return None, None
    path, line, function = frames[-1]
    file_name = path.replace("\\", "/").rpartition("/")[2]
    return origin.error_type, f"{file_name}:{line} in {function}"


def _rfc3339(seconds: float) -> str:
    """Return a time in UTC, to the microsecond."""
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="microseconds").replace("+00:00", "Z")


def current_trace() -> tuple[str, str] | None:
    """Return the ids of the current OpenTelemetry trace and span. Costs nothing if OpenTelemetry is not in use."""
    api: Any = sys.modules.get("opentelemetry.trace")
    if not hasattr(api, "get_current_span"):  # it is not in use, or another thread is just importing it
        return None
    context = api.get_current_span().get_span_context()
    if not context.is_valid:
        return None
    return f"{context.trace_id:032x}", f"{context.span_id:016x}"


# --- Field names ---

ECS_VERSION = "8.17.0"
_SEVERITY = {"debug": ("DEBUG", 5), "info": ("INFO", 9), "warning": ("WARN", 13), "error": ("ERROR", 17)}
"""OpenTelemetry's text and number of each level."""

_ECS_NAMES = {
    "event": "event.action",
    "target": "log.logger",
    "request_id": "http.request.id",
    "trace_id": "trace.id",
    "span_id": "span.id",
    "error_type": "error.type",
    "traceback": "error.stack_trace",
}
_OTEL_NAMES = {"error_type": "exception.type", "traceback": "exception.stacktrace"}
_OWN_PREFIX = "streamweave."
"""The prefix of fields that a schema does not have."""


def _ecs(fields: Fields) -> Fields:
    """Return the fields as in the Elastic Common Schema, with dotted names at the top level, as its loggers do."""
    renamed_by_hand = ("timestamp", "level", "message")
    service = {"service.name": service_name(fields.get("graph_id")), "service.node.name": instance_id()}
    return {
        "@timestamp": fields["timestamp"],
        "log.level": fields["level"],
        "message": fields["message"],
        "ecs.version": ECS_VERSION,
        "event.kind": "event",
        "event.dataset": "streamweave.events",
        **service,
        **{
            _ECS_NAMES.get(name, _OWN_PREFIX + name): value
            for name, value in fields.items()
            if name not in renamed_by_hand
        },
    }


def _otel(fields: Fields) -> Fields:
    """Return the fields as in OpenTelemetry's log data model."""
    severity_text, severity_number = _SEVERITY[fields["level"]]
    top_level = {"timestamp", "level", "message", "event", "target", "trace_id", "span_id"}
    trace_ids = {"TraceId": fields.get("trace_id"), "SpanId": fields.get("span_id")}
    return {
        "Timestamp": _nanoseconds(fields["timestamp"]),
        **{name: value for name, value in trace_ids.items() if value is not None},
        "SeverityText": severity_text,
        "SeverityNumber": severity_number,
        "EventName": fields["event"],
        "Body": fields["message"],
        "Resource": {
            **resource(),
            "service.instance.id": instance_id(),
            "service.name": service_name(fields.get("graph_id")),
        },
        "InstrumentationScope": {"Name": fields["target"]},
        "Attributes": {
            _OTEL_NAMES.get(name, _OWN_PREFIX + name): value for name, value in fields.items() if name not in top_level
        },
    }


def _nanoseconds(timestamp: str) -> int:
    """Return the nanoseconds since 1970, exactly: a float of this size is not precise enough."""
    at = datetime.fromisoformat(timestamp)
    return int(at.replace(microsecond=0).timestamp()) * 1_000_000_000 + at.microsecond * 1000


PROFILES: dict[str, Callable[[Fields], Fields]] = {"default": dict, "ecs": _ecs, "otel": _otel}
"""For each profile, the function that renames the fields."""


# --- Repeated events ---


@dataclass
class _Period:
    """Counts the repetitions of one event since the first of them."""

    began_at: float
    """Wall time, in seconds."""
    passed: int = 1
    suppressed: int = 0
    last_suppressed: WaitingEvent | None = None


class RepeatLimiter:
    """Passes the first `burst` of the same events within `seconds`, and only counts the others.

    No count is lost: it is reported by the next record of that kind, or by one that a `take_…` method returns.
    """

    def __init__(self, burst: int = 5, seconds: float = 10.0) -> None:
        self._burst = burst
        self._seconds = seconds
        self._periods: dict[Key, _Period] = {}

    def admit(self, record: WaitingEvent) -> WaitingEvent | None:
        """Return the record, with the number of those held back before it; None if it is held back itself.

        A record may arrive with a count of events that the engine has suppressed. These are counted too.
        """
        period = self._periods.get(record.key)
        if period is None:
            self._periods[record.key] = _Period(record.at)
            return record
        if self._is_over(period, record.at):
            self._periods[record.key] = _Period(record.at)
            return replace(record, suppressed=record.suppressed + period.suppressed)
        if period.passed < self._burst:
            period.passed += 1
            return record
        period.suppressed += 1 + record.suppressed
        period.last_suppressed = record
        return None

    def take_pending(self, graph: str | None) -> list[WaitingEvent]:
        """End all periods of `graph`, or with None of all graphs. Return the last held-back record of each."""
        return self._end_periods([key for key in self._periods if not graph or key[0] == graph])

    def take_due(self, now: float) -> list[WaitingEvent]:
        """End the periods that are over at wall time `now`. Return the last held-back record of each."""
        return self._end_periods([key for key, period in self._periods.items() if self._is_over(period, now)])

    def _is_over(self, period: _Period, now: float) -> bool:
        return abs(now - period.began_at) >= self._seconds  # abs, because the wall clock may be set back

    def _end_periods(self, keys: Iterable[Key]) -> list[WaitingEvent]:
        records = []
        for key in keys:
            period = self._periods.pop(key)
            if period.last_suppressed is not None and period.suppressed:
                # This record is written after all, so it no longer counts as suppressed.
                records.append(replace(period.last_suppressed, suppressed=period.suppressed - 1))
        return records
