"""Turn the JSON answers of a run's HTTP server into the objects and errors that a run in this process gives.

Most functions are named after what they return, and are called as `decoding.status(…)` or `decoding.report(…)`.
A verb is a command such as "drain", and its report is the dataclass that the run's method of that name returns. The
server may have an older release, so missing fields are filled in where that is possible.

`unmasked` goes the other way: it prepares the arguments of a verb for sending.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any, TypeVar, cast

from pydantic import SecretBytes, SecretStr, ValidationError

from streamweave_lab.config.history import History, Version
from streamweave_lab.engine.questions.base import adapter
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped, drain_report, suspend_report
from streamweave_lab.engine.verbs.table import VERBS
from streamweave_lab.errors import ConfigError, IllegalMoveError, RemoteError, StateError, UnreachableError
from streamweave_lab.helpers.installation import VERSION
from streamweave_lab.http.client.client import RefusedRequest
from streamweave_lab.recording.past import PastRuns
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.ending import dropped_at_end
from streamweave_lab.status.losses import Loss
from streamweave_lab.status.older import completed, refused_fields

T = TypeVar("T")


def report(verb: str, result: Any) -> Any:
    """Return the report of a verb. Raises: RemoteError if it cannot be read."""
    kind = VERBS[verb].report
    if kind is None:
        return None
    try:
        decoded = adapter(kind).validate_python(result)
    except ValidationError as error:
        raise RemoteError(
            f"the report of {verb} cannot be read: {_first_problem(error)}; do both processes have the same version?"
        ) from None
    if isinstance(decoded, Drained | Stopped | Checkpointed) and not decoded.losses:
        # An older release sends only `dropped`: the number of items that the run's end has lost, by edge or node.
        # Each becomes a Loss with the cause "end".
        losses = tuple(Loss(place, "end", count) for place, count in decoded.dropped.items() if count)
        return replace(decoded, losses=losses)
    if isinstance(decoded, Reloaded) and "refused_fields" not in result:
        return replace(decoded, refused_fields=refused_fields(decoded.refused))
    return decoded


def report_of_end(verb: str, last: Status, seconds: float) -> Drained | Checkpointed | Stopped:
    """Return the report of a drain, suspend or stop as far as the run's last Status has it: no phases and sizes."""
    if verb == "stop":
        return Stopped(seconds, dropped_at_end(last), losses=last.own_losses)
    return suspend_report(last, seconds) if verb == "suspend" else drain_report(last, seconds)


def history(document: Any) -> History:
    """Return the configuration versions. Raises: RemoteError if they cannot be read."""
    versions = document.get("versions") if isinstance(document, dict) else None
    return History(read(tuple[Version, ...], versions, "the history"))


def past(document: Any) -> PastRuns:
    """Return the recorded history of a run. Raises: RemoteError if it cannot be read."""
    return read(PastRuns, document, "the past")


def read(kind: type[T], document: Any, what: str) -> T:
    """Return the document as a `kind`. Raises: RemoteError, which calls it `what`, if it cannot be read."""
    try:
        return cast("T", adapter(kind).validate_python(document))
    except ValidationError:
        raise RemoteError(f"{what} cannot be read; do both processes have the same version?") from None


def status(document: Any, url: str, before: Status | None) -> Status:
    """Return the Status, the document that describes a run.

    Events that were in the Status `before` are the same objects again, so callers can find new ones by identity.

    Raises: UnreachableError if the document is not a Status.
    """
    try:
        decoded = completed(Status.model_validate(document))
    except ValidationError as error:
        raise UnreachableError(
            f"what answers at {url} is not a run that streamweave_lab {VERSION} can read: {_first_problem(error)}",
            code="address",
        ) from None
    if before is None:
        return decoded
    known_events = {_event_key(event): event for event in before.events}
    events = tuple(known_events.get(_event_key(event), event) for event in decoded.events)
    return decoded.model_copy(update={"events": events})


def _event_key(event: EventStatus) -> tuple[float, str, str]:
    return event.at, event.event, event.message


def _first_problem(error: ValidationError) -> str:
    first = error.errors(include_input=False, include_url=False)[0]
    return f"{'.'.join(map(str, first['loc']))}: {first['msg']}"


def error(refused: RefusedRequest, graph: str, verb: str) -> Exception:
    """Return the error that a run in this process would have raised, for the server's error answer to `verb`."""
    message = str(refused)
    document = refused.document
    problems = tuple(map(str, document.get("problems", ())))
    match refused.kind:  # the server's name for the problem
        case "illegal-move":
            return IllegalMoveError(graph, verb, str(document.get("state", "in another state")))
        case "configuration":
            source = str(document.get("source", f"the configuration of run {graph!r}"))
            return ConfigError(source, problems or (message,))
        case "state":
            return StateError(message)
        case "not-found" if verb in VERBS:  # the server has no route for it
            return too_old(graph, verb)
        case _ if refused.status == 422:  # the arguments were refused
            return ValueError("; ".join([message, *problems]))
    return RemoteError(f"run {graph!r} could not {verb}: {message}")


def too_old(graph: str, action: str) -> RemoteError:
    """Return the error for a request that the server does not know."""
    return RemoteError(
        f"run {graph!r} cannot {action}, because its process has an older release; "
        "upgrade streamweave_lab there, and start the run again"
    )


def unmasked(value: Any) -> Any:
    """Return an argument of a verb with its secrets in plain text; pydantic would send masks instead."""
    match value:
        case SecretStr():
            return value.get_secret_value()
        case SecretBytes():
            return value.get_secret_value().decode()
        case dict():
            return {name: unmasked(each) for name, each in value.items()}
        case list() | tuple() | set() | frozenset():
            return [unmasked(each) for each in value]
        case _:
            return value
