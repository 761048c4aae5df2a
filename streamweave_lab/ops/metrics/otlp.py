"""Send metrics to an OpenTelemetry collector by OTLP over HTTP, and understand its answers."""

from __future__ import annotations

import json
import logging
import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from importlib.metadata import entry_points
from typing import Any
from urllib.parse import urlsplit, urlunsplit

import requests
from google.protobuf.message import DecodeError  # type: ignore[import-untyped]
from google.rpc.status_pb2 import Status  # type: ignore[import-untyped]
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceResponse
from opentelemetry.sdk.metrics.export import MetricExportResult, MetricsData

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.connector_base.http_rules import retry_after
from streamweave_lab.errors import ConfigError
from streamweave_lab.showing import how_many

# --- Where to send ---

_PATH = "/v1/metrics"
_DEFAULT = "http://localhost:4318"
_PROTOCOL = "http/protobuf"


@dataclass(frozen=True)
class Target:
    """The address of a collector, which may hold a secret, and the address that may be shown."""

    url: str
    shown: str

    def __repr__(self) -> str:
        return f"Target({self.shown!r})"


def target(endpoint: str | None, environ: Mapping[str, str] = os.environ) -> Target:
    """Return where to send metrics: `endpoint`, or what the environment says, or port 4318 of this machine.

    The variables are OTEL_EXPORTER_OTLP_METRICS_ENDPOINT and OTEL_EXPORTER_OTLP_ENDPOINT. An `endpoint` without a path
    gets the path of metrics, /v1/metrics.

    Raises: ValueError if it is not an http or https address; ConfigError if the environment asks for another protocol.
    """
    protocol = _setting("PROTOCOL", environ)
    if protocol and protocol != _PROTOCOL:
        raise ConfigError(
            "environment OTEL_EXPORTER_OTLP_PROTOCOL",
            (f"{protocol!r} is not supported, only {_PROTOCOL!r}, for which collectors listen on port 4318",),
        )
    url = endpoint or environ.get("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT") or _endpoint_of_all(environ)
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ValueError(f"{_without_secrets(url)!r} is not the address of a collector, such as {_DEFAULT!r}")
    if endpoint and parts.path in ("", "/"):
        url = urlunsplit(parts._replace(path=_PATH))
    return Target(url, _without_secrets(url))


def switched_off(environ: Mapping[str, str] = os.environ) -> str | None:
    """Return the setting of the environment that turns metrics off; None if there is none."""
    if environ.get("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return "OTEL_SDK_DISABLED=true"
    return "OTEL_METRICS_EXPORTER=none" if environ.get("OTEL_METRICS_EXPORTER", "").strip() == "none" else None


def _setting(name: str, environ: Mapping[str, str]) -> str:
    general = environ.get(f"OTEL_EXPORTER_OTLP_{name}", "")
    return (environ.get(f"OTEL_EXPORTER_OTLP_METRICS_{name}") or general).strip()


def _endpoint_of_all(environ: Mapping[str, str]) -> str:
    """Return the address that is set for metrics, traces and logs together, or the default."""
    return (environ.get("OTEL_EXPORTER_OTLP_ENDPOINT") or _DEFAULT).removesuffix("/") + _PATH


def _without_secrets(url: str) -> str:
    parts = urlsplit(url)
    return urlunsplit((parts.scheme, parts.netloc.rpartition("@")[2], parts.path, "", ""))


# --- Sending ---

_PROVIDERS = (
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_METRICS_CREDENTIAL_PROVIDER",
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_CREDENTIAL_PROVIDER",
)
_LONGEST_PROBLEM = 300
"""Characters."""


@dataclass(frozen=True)
class Pushed:
    """The result of one attempt. Without a `problem`, the collector took everything."""

    problem: str | None = None
    rejected: int = 0
    """Numbers that the collector refused although it took others."""
    note: str = ""
    """The collector's remark, although it took everything."""


class Collector(OTLPMetricExporter):
    """Sends metrics to one collector, and calls `on_result` after each attempt."""

    def __init__(
        self, to: Target, headers: Mapping[str, str] | None, on_result: Callable[[Pushed], None], **settings: Any
    ) -> None:
        session = _session()
        session.hooks["response"].append(self._read)
        super().__init__(endpoint=to.url, headers=headers, session=session, **settings)
        self._to, self._on_result = to, on_result
        self._answer = Answer()
        self._paused_until = 0.0

    def export(
        self, metrics_data: MetricsData, timeout_millis: float | None = 10_000, **kwargs: Any
    ) -> MetricExportResult:
        """Send the metrics, and report the result. Never raises."""
        left = self._paused_until - SYSTEM_CLOCK.now()
        if left > 0:
            self._on_result(Pushed(f"{self._to.shown} did not take the metrics: it asked for a pause of {left:.0f} s"))
            return MetricExportResult.FAILURE
        self._answer = Answer()
        with _log_messages() as messages:
            try:
                result = super().export(metrics_data, timeout_millis, **kwargs)
            except Exception as error:
                messages.append(repr(error))
                result = MetricExportResult.FAILURE
        answer = self._answer
        if answer.pause:
            self._paused_until = SYSTEM_CLOCK.now() + answer.pause
        if answer.rejected:
            of = f"{answer.rejected:,} of {how_many(_points(metrics_data), 'number')}"
            problem = f"{self._to.shown} refused {of}: {self._hide_secrets(answer.problem)}"
            self._on_result(Pushed(problem, answer.rejected))
        elif result is MetricExportResult.SUCCESS and not answer.problem:
            self._on_result(Pushed(note=self._hide_secrets(answer.note)))
        else:
            self._on_result(Pushed(self._problem([*messages, answer.problem])))
            return MetricExportResult.FAILURE
        return result

    def _read(self, response: requests.Response, **_: Any) -> None:
        """Read an answer before the library does."""
        self._answer = read_answer(response.status_code, response.headers, response.content)
        response.headers.pop("location", None)  # never follow a redirect, which would turn the POST into a GET

    def _problem(self, messages: list[str]) -> str:
        why = self._hide_secrets("; ".join(dict.fromkeys(filter(None, messages))))
        return f"{self._to.shown} did not take the metrics: {why or 'no reason given'}"[:_LONGEST_PROBLEM]

    def _hide_secrets(self, text: str) -> str:
        text = text.replace(self._to.url, self._to.shown)
        query = urlsplit(self._to.url).query
        return text.replace(query, "…") if query else text


def _session(environ: Mapping[str, str] = os.environ) -> requests.Session:
    """Return a session, from the credential provider that the environment names, if it names one."""
    named = next(filter(None, map(environ.get, _PROVIDERS)), None)
    if named is None:
        return requests.Session()
    for found in entry_points(group="opentelemetry_otlp_credential_provider", name=named):
        provided: requests.Session = found.load()()
        return provided
    raise ConfigError("environment", (f"there is no credential provider {named!r}; install its package",))


def _points(data: MetricsData) -> int:
    scopes = (scope for resource in data.resource_metrics for scope in resource.scope_metrics)
    return sum(len(metric.data.data_points) for scope in scopes for metric in scope.metrics)


class _LogHandler(logging.Handler):
    """Collects what the library logs during an attempt, on the thread of that attempt.

    Its presence also keeps Python from printing the library's warnings in a program without logging.
    """

    def __init__(self) -> None:
        super().__init__()
        self.here = threading.local()

    def emit(self, record: logging.LogRecord) -> None:
        """Add the message. If the library will try again, add only the reason."""
        messages: list[str] | None = getattr(self.here, "messages", None)
        if messages is not None:
            again = record.args and str(record.msg).startswith("Transient error")
            messages.append(str(record.args[0]) if again and isinstance(record.args, tuple) else record.getMessage())


_HANDLER = _LogHandler()
logging.getLogger("opentelemetry").addHandler(_HANDLER)


@contextmanager
def _log_messages() -> Iterator[list[str]]:
    messages: list[str] = []
    _HANDLER.here.messages = messages
    try:
        yield messages
    finally:
        _HANDLER.here.messages = None


# --- The answers of a collector: with status 200 it may still have refused something (OTLP specification) ---

LONGEST_PAUSE = 3600.0
"""Seconds; a collector that asks for a longer pause is tried again after this."""
_THROTTLED = (429, 503)
_LONGEST_QUOTE = 200
"""Characters of the collector's own text that are repeated."""


@dataclass(frozen=True)
class Answer:
    """The meaning of one answer."""

    problem: str = ""
    """Why the metrics were refused, or some of them. May be empty: the library has its own text for an error status."""
    rejected: int = 0
    """Numbers that were refused although others were taken."""
    note: str = ""
    """The collector's remark, although it took everything."""
    pause: float = 0.0
    """Seconds for which the collector wants no further request."""


def read_answer(status: int, headers: Mapping[str, str], body: bytes) -> Answer:
    """Return the meaning of an answer."""
    if 300 <= status < 400:
        to = headers.get("location", "").partition("?")[0] or "another address"
        return Answer(f"it redirects to {to}, which may be a login page; give the address of the collector itself")
    if status >= 400:
        seconds = min(retry_after(headers), LONGEST_PAUSE) if status in _THROTTLED else 0.0
        pause = f"it asks for a pause of {seconds:.0f} s" if seconds else ""
        return Answer("; ".join(filter(None, (_reason(headers, body), pause))), pause=seconds)
    is_page = headers.get("content-type", "").startswith("text/html")  # a page may happen to be valid Protobuf
    answer = None if is_page and body else _decoded(body)
    if answer is None:
        kind = headers.get("content-type") or "something else"
        return Answer(f"what answers there is not a collector: it sent {kind} with HTTP status {status}")
    message, rejected = answer.partial_success.error_message, answer.partial_success.rejected_data_points
    if rejected > 0:
        return Answer(message[:_LONGEST_QUOTE] or "it gave no reason", rejected=rejected)
    return Answer(note=message[:_LONGEST_QUOTE])


def _decoded(body: bytes) -> ExportMetricsServiceResponse | None:
    """Read Protobuf, or JSON, which some collectors answer to everything. Return None if the body is neither."""
    try:
        if body.lstrip().startswith(b"{"):
            return _from_json(json.loads(body))
        read: ExportMetricsServiceResponse = ExportMetricsServiceResponse.FromString(body)
        return read
    except (DecodeError, ValueError, TypeError, AttributeError):
        return None


def _from_json(answer: dict[str, Any]) -> ExportMetricsServiceResponse:
    partial = answer.get("partialSuccess") or {}
    read = ExportMetricsServiceResponse()
    read.partial_success.rejected_data_points = int(partial.get("rejectedDataPoints") or 0)
    read.partial_success.error_message = str(partial.get("errorMessage") or "")
    return read


def _reason(headers: Mapping[str, str], body: bytes) -> str:
    """Return the collector's own text about a refusal; "" if it sent none."""
    if not headers.get("content-type", "").startswith("application/x-protobuf"):
        return ""
    try:
        return str(Status.FromString(body).message)[:_LONGEST_QUOTE]
    except DecodeError:
        return ""


__all__ = ["LONGEST_PAUSE", "Answer", "Collector", "Pushed", "Target", "read_answer", "switched_off", "target"]
