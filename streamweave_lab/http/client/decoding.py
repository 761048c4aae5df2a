"""Turn the JSON answers of a run into the objects and errors that a run in this process gives."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import Any

from pydantic import SecretBytes, SecretStr, TypeAdapter, ValidationError

from streamweave_lab.config.diff import Plan
from streamweave_lab.config.form import Form
from streamweave_lab.config.history import History, Version
from streamweave_lab.engine.questions.tap import Tapped
from streamweave_lab.engine.reports import Checkpointed, Drained, Reloaded, Stopped
from streamweave_lab.engine.step import Stepped
from streamweave_lab.errors import ConfigError, IllegalMoveError, RemoteError, StateError, UnreachableError
from streamweave_lab.http.client.client import RefusedRequest
from streamweave_lab.http.client.older_status import with_causes, with_diagnosis
from streamweave_lab.installation import VERSION
from streamweave_lab.recording.past import Past
from streamweave_lab.state.savepoints import Savepoint
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.losses import (
    Loss,
)

REPORTS: dict[str, type] = {
    "drain": Drained,
    "suspend": Checkpointed,
    "checkpoint": Checkpointed,
    "savepoint": Savepoint,
    "stop": Stopped,
    "reload": Reloaded,
    "configure": Reloaded,
    "rollback": Reloaded,
    "plan": Plan,
    "step": Stepped,
    "tap": Tapped,
}
"""The type of each verb's report. Other verbs have no report."""


def report(verb: str, result: Any) -> Any:
    """Return the report of a verb. Raises: RemoteError if it cannot be read."""
    kind = REPORTS.get(verb)
    if kind is None:
        return None
    try:
        read = _adapter(kind).validate_python(result)
    except ValidationError as error:
        raise RemoteError(
            f"the report of {verb} cannot be read: {_first(error)}; do both processes have the same version?"
        ) from None
    if isinstance(read, Drained | Stopped | Checkpointed) and not read.losses:  # an older release has only `dropped`
        return replace(read, losses=tuple(Loss(place, "end", items) for place, items in read.dropped.items() if items))
    return read


def history(document: Any) -> History:
    """Return the configuration versions. Raises: RemoteError if they cannot be read."""
    try:
        versions = _adapter(tuple[Version, ...]).validate_python(document["versions"])
    except (ValidationError, KeyError, TypeError):
        raise RemoteError("the history cannot be read; do both processes have the same version?") from None
    found = History()
    found.versions = versions
    return found


def form(document: Any) -> Form:
    """Return the form of the settings. Raises: RemoteError if it cannot be read."""
    found: Form = _read(Form, document, "the form of the settings")
    return found


def past(document: Any) -> Past:
    """Return the past of a run. Raises: RemoteError if it cannot be read."""
    found: Past = _read(Past, document, "the past")
    return found


def _read(kind: Any, document: Any, what: str) -> Any:
    try:
        return _adapter(kind).validate_python(document)
    except ValidationError:
        raise RemoteError(f"{what} cannot be read; do both processes have the same version?") from None


def status(document: Any, url: str, before: Status | None) -> Status:
    """Return the Status. Events that were in the Status `before` are the same objects again.

    Raises: UnreachableError if the document is not a Status.
    """
    try:
        read = Status.model_validate(document)
    except ValidationError as error:
        raise UnreachableError(
            f"what answers at {url} is not a run that streamweave_lab {VERSION} can read: {_first(error)}"
        ) from None
    if "causes" not in read.model_fields_set:
        read = with_causes(read)
    if "bottleneck_node" not in read.model_fields_set:
        read = with_diagnosis(read)
    if before is None:
        return read
    known = {_key(event): event for event in before.events}
    return read.model_copy(update={"events": tuple(known.get(_key(event), event) for event in read.events)})


def _key(event: EventStatus) -> tuple[float, str, str]:
    return event.at, event.event, event.message


def _first(error: ValidationError) -> str:
    first = error.errors(include_input=False, include_url=False)[0]
    return f"{'.'.join(map(str, first['loc']))}: {first['msg']}"


def error(refused: RefusedRequest, graph: str, verb: str) -> Exception:
    """Return the error that a run in this process would have raised."""
    message, document = str(refused), refused.document
    problems = tuple(map(str, document.get("problems", ())))
    match refused.kind:
        case "illegal-move":
            return IllegalMoveError(graph, verb, str(document.get("state", "in another state")))
        case "configuration":
            source = str(document.get("source", f"the configuration of run {graph!r}"))
            return ConfigError(source, problems or (message,))
        case "state":
            return StateError(message)
        case _ if refused.status == 422:
            return ValueError("; ".join([message, *problems]))
    return RemoteError(f"run {graph!r} could not {verb}: {message}")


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


@cache
def _adapter(kind: Any) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


__all__ = ["error", "form", "history", "report", "status", "unmasked"]
