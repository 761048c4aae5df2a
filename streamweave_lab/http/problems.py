"""Turn exceptions into HTTP error answers, and any Python value into JSON.

An endpoint refuses a request by raising a `Problem`, which is sent as `application/problem+json` (RFC 9457).
`problem_of` chooses the Problem for an exception that the run has raised. `to_json` writes the body of most answers.
These may hold a user's own items, so it accepts every type.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from collections.abc import Set as AnySet
from concurrent.futures import CancelledError
from dataclasses import fields, is_dataclass
from datetime import date, datetime, time
from enum import Enum
from http import HTTPStatus
from math import isfinite
from typing import Any

from pydantic import BaseModel
from starlette.responses import Response

from streamweave_lab.errors import ConfigError, IllegalMoveError, RunFailedError, StateError, StreamweaveError
from streamweave_lab.helpers.masking.hiding import hide_undeclared

URN = "urn:streamweave:problem:"
"""The start of the member `type` of every error answer. The kind of the problem follows, such as "illegal-move"."""


class Problem(Exception):  # noqa: N818 - the word of RFC 9457
    """An error answer: an HTTP status, a kind for programs, and a sentence that says what to do."""

    def __init__(
        self,
        status: int,
        kind: str,
        detail: str,
        *,
        problems: tuple[str, ...] = (),
        headers: Mapping[str, str] | None = None,
        **extra_members: Any,
    ) -> None:
        super().__init__(detail)
        self.status = status
        self.kind = kind
        self.detail = detail
        self.problems = problems
        """One sentence for each error, if the request has several."""
        self.headers = dict(headers or {})
        self.extra_members = extra_members
        """Further members of the JSON body, such as the name of a failed node."""

    def document(self) -> dict[str, Any]:
        """Return the body of the answer (RFC 9457)."""
        document: dict[str, Any] = {
            "type": URN + self.kind,
            "title": HTTPStatus(self.status).phrase,
            "status": self.status,
            "detail": hide_undeclared(self.detail),
        }
        if self.problems:
            document["problems"] = list(map(hide_undeclared, self.problems))
        return document | self.extra_members


def problem_of(error: BaseException, verb: str) -> Problem:
    """Return the Problem for an exception. `verb` is the command or path that raised it, such as "drain"."""
    match error:
        case Problem():
            return error
        case IllegalMoveError():
            return Problem(409, "illegal-move", str(error), graph=error.graph, verb=error.verb, state=error.state)
        case ConfigError():
            return Problem(422, "configuration", str(error), problems=error.problems, source=error.source)
        case RunFailedError():
            return Problem(409, "run-failed", str(error), node=error.node)
        case StateError() | StreamweaveError():
            return Problem(409, "state", str(error))
        case LookupError() | ValueError() | TypeError():
            return Problem(422, "refused", _message_of(error))
        case CancelledError() | asyncio.CancelledError():
            return Problem(409, "ended", f"{verb} was cancelled: the run or its event loop ended first")
    return Problem(500, "internal", f"{verb} raised {type(error).__name__}: {error}; see the log of the process")


def problem_response(problem: Problem) -> Response:
    """Return the HTTP response for a problem."""
    return Response(to_json(problem.document()), problem.status, problem.headers, "application/problem+json")


def _message_of(error: BaseException) -> str:
    if isinstance(error, KeyError) and error.args:
        return str(error.args[0])  # str(error) would put quotes around it
    return str(error) or type(error).__name__


# --- Any value as JSON ---

MAX_DEPTH = 32
"""Levels of nesting that are written as JSON; anything deeper is written as text."""

MAX_TEXT_LENGTH = 64_000
"""Characters of one text that are written; the rest is cut off."""

_MAX_DECIMAL_BITS = 8192
"""Larger integers are written as hexadecimal text, because Python refuses to write very long decimal numbers."""


def to_json(value: Any) -> bytes:
    """Return `value` as JSON. Never raises: a value that JSON does not have is written as text."""
    return json.dumps(to_jsonable(value), ensure_ascii=True, allow_nan=False, separators=(",", ":")).encode("ascii")


def to_jsonable(value: Any, level: int = 0) -> Any:
    """Return `value` made of JSON's types. Dataclasses and models become objects; NaN and unknown values become text.

    `level` is how deeply `value` is nested.
    """
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int | float | str | Enum):
        return _jsonable_scalar(value)
    if level == MAX_DEPTH:
        return _safe_repr(value)
    if isinstance(value, BaseModel):
        return {name: to_jsonable(getattr(value, name), level + 1) for name in type(value).model_fields}
    if is_dataclass(value) and not isinstance(value, type):
        return {field.name: to_jsonable(getattr(value, field.name, None), level + 1) for field in fields(value)}
    if isinstance(value, Mapping):
        return {_key_as_text(key): to_jsonable(each, level + 1) for key, each in value.items()}
    if isinstance(value, list | tuple | AnySet):
        return [to_jsonable(each, level + 1) for each in value]
    return _other_as_text(value)


def _jsonable_scalar(value: Any) -> Any:
    if isinstance(value, Enum):
        return to_jsonable(value.value, level=MAX_DEPTH)  # at this level, all but scalars become text
    if isinstance(value, str):
        # str.__str__ gives the plain characters, even if a subclass overrides __str__.
        return str.__str__(value) if len(value) <= MAX_TEXT_LENGTH else f"{value[:MAX_TEXT_LENGTH]}…"
    if isinstance(value, float):
        return float(value) if isfinite(value) else str(float(value))
    return int(value) if value.bit_length() <= _MAX_DECIMAL_BITS else hex(value)[:MAX_TEXT_LENGTH]


def _other_as_text(value: Any) -> Any:
    if isinstance(value, datetime | date | time):
        return value.isoformat()
    if isinstance(value, bytes | bytearray):
        return value[:MAX_TEXT_LENGTH].decode("utf-8", "backslashreplace")
    return _safe_repr(value)


def _key_as_text(key: Any) -> str:
    return key if isinstance(key, str) else _safe_repr(key)


def _safe_repr(value: Any) -> str:
    try:
        text = repr(value)
    except Exception as error:
        return f"<a {type(value).__name__} whose repr raises {type(error).__name__}>"
    return text if len(text) <= MAX_TEXT_LENGTH else f"{text[:MAX_TEXT_LENGTH]}…"
