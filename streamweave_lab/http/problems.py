"""Errors as `application/problem+json` answers, and any Python value as JSON."""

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

URN = "urn:streamweave:problem:"
"""The start of every `type`. The rest names the problem for programs, such as "illegal-move"."""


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
        **more: Any,
    ) -> None:
        super().__init__(detail)
        self.status, self.kind, self.detail, self.problems = status, kind, detail, problems
        self.headers = dict(headers or {})
        self.more = more

    def document(self) -> dict[str, Any]:
        """Return the body of the answer (RFC 9457)."""
        document = {
            "type": URN + self.kind,
            "title": HTTPStatus(self.status).phrase,
            "status": self.status,
            "detail": self.detail,
        }
        return document | ({"problems": list(self.problems)} if self.problems else {}) | self.more


def problem_of(error: BaseException, verb: str) -> Problem:
    """Return the problem for an error that `verb` raised."""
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
            return Problem(422, "refused", _message(error))
        case CancelledError() | asyncio.CancelledError():
            return Problem(409, "ended", f"{verb} was cancelled: the run or its event loop ended first")
    return Problem(500, "internal", f"{verb} raised {type(error).__name__}: {error}; see the log of the process")


def problem_response(problem: Problem) -> Response:
    """Return the HTTP response for a problem."""
    return Response(to_json(problem.document()), problem.status, problem.headers, "application/problem+json")


def _message(error: BaseException) -> str:
    # The text of a KeyError is the repr of its message.
    return str(error.args[0]) if isinstance(error, KeyError) and error.args else str(error) or type(error).__name__


# --- Any value as JSON ---

DEEPEST = 32
"""Levels of nesting that are written as JSON; anything deeper is written as text."""

LONGEST = 64_000
"""Characters of one text that are written; the rest is cut off."""


def to_json(value: Any) -> bytes:
    """Return `value` as JSON. Never raises: a value that JSON does not have is written as text."""
    return json.dumps(to_jsonable(value), ensure_ascii=True, allow_nan=False, separators=(",", ":")).encode("ascii")


def to_jsonable(value: Any, level: int = 0) -> Any:
    """Return `value` made of JSON's types: dataclasses and models become objects; NaN and unknown values, text."""
    if value is None or isinstance(value, bool):
        return value
    if isinstance(value, int | float | str | Enum):
        return _scalar(value)
    if level == DEEPEST:
        return _text(value)
    if isinstance(value, BaseModel):
        return {name: to_jsonable(getattr(value, name), level + 1) for name in type(value).model_fields}
    if is_dataclass(value) and not isinstance(value, type):
        return {field.name: to_jsonable(getattr(value, field.name, None), level + 1) for field in fields(value)}
    if isinstance(value, Mapping):
        return {_key(key): to_jsonable(each, level + 1) for key, each in value.items()}
    if isinstance(value, list | tuple | AnySet):
        return [to_jsonable(each, level + 1) for each in value]
    return _other(value)


def _scalar(value: Any) -> Any:
    if isinstance(value, Enum):
        return to_jsonable(value.value, DEEPEST)
    if isinstance(value, str):
        return str.__str__(value) if len(value) <= LONGEST else f"{value[:LONGEST]}…"
    if isinstance(value, float):
        return float(value) if isfinite(value) else str(float(value))
    return int(value) if value.bit_length() <= 8192 else hex(value)[:LONGEST]  # Python refuses to write longer ones


def _other(value: Any) -> Any:
    if isinstance(value, datetime | date | time):
        return value.isoformat()
    if isinstance(value, bytes | bytearray):
        return value[:LONGEST].decode("utf-8", "backslashreplace")
    return _text(value)


def _key(key: Any) -> str:
    return key if isinstance(key, str) else _text(key)


def _text(value: Any) -> str:
    try:
        text = repr(value)
    except Exception as error:
        return f"<a {type(value).__name__} whose repr raises {type(error).__name__}>"
    return text if len(text) <= LONGEST else f"{text[:LONGEST]}…"


__all__ = ["Problem", "problem_of", "problem_response", "to_json", "to_jsonable"]
