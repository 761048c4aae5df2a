"""Send metrics to an OpenTelemetry collector by OTLP over HTTP, and say in one sentence why a push has failed.

`target` finds the collector's address. `Collector` extends the exporter of the OpenTelemetry library, which returns
only success or failure. To learn the reason, it reads each HTTP response itself (`read_answer`) and captures what the
library logs. Each attempt ends in a `Pushed`, which `run.export` counts and reports. Messages never contain the
password or the query of the address.
"""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from importlib.metadata import entry_points
from typing import Any, cast
from urllib.parse import urlsplit, urlunsplit

import requests
from google.protobuf.json_format import ParseDict, ParseError  # type: ignore[import-untyped]  # it has no type hints
from google.protobuf.message import DecodeError  # type: ignore[import-untyped]  # it has no type hints
from google.rpc.status_pb2 import Status  # type: ignore[import-untyped]  # it has no type hints
from opentelemetry.exporter.otlp.proto.http.metric_exporter import OTLPMetricExporter
from opentelemetry.proto.collector.metrics.v1.metrics_service_pb2 import ExportMetricsServiceResponse
from opentelemetry.sdk.metrics.export import MetricExportResult, MetricsData

from streamweave_lab.connector_base.http_rules import retry_after
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many

# --- Where to send ---

_METRICS_PATH = "/v1/metrics"
_DEFAULT_ENDPOINT = "http://localhost:4318"
_PROTOCOL = "http/protobuf"


@dataclass(frozen=True)
class CollectorAddress:
    """The address of a collector, which may hold a secret, and the address that may be shown."""

    url: str
    shown: str

    def __repr__(self) -> str:
        return f"Target({self.shown!r})"


def target(endpoint: str | None, environ: Mapping[str, str] = os.environ) -> CollectorAddress:
    """Return where to send metrics: `endpoint`, or what the environment says, or port 4318 of this machine.

    The variables are OTEL_EXPORTER_OTLP_METRICS_ENDPOINT and OTEL_EXPORTER_OTLP_ENDPOINT. An `endpoint` without a path
    gets the path of metrics, /v1/metrics.

    Raises: ValueError if it is not an http or https address; ConfigError if the environment asks for another protocol.
    """
    protocol = _otlp_setting("PROTOCOL", environ)
    if protocol and protocol != _PROTOCOL:
        raise ConfigError(
            "environment OTEL_EXPORTER_OTLP_PROTOCOL",
            (f"{protocol!r} is not supported, only {_PROTOCOL!r}, for which collectors listen on port 4318",),
        )
    url = endpoint or environ.get("OTEL_EXPORTER_OTLP_METRICS_ENDPOINT") or _shared_endpoint(environ)
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise ValueError(f"{_without_secrets(url)!r} is not the address of a collector, such as {_DEFAULT_ENDPOINT!r}")
    if endpoint and parts.path in ("", "/"):  # the variable for metrics is used as it is
        url = urlunsplit(parts._replace(path=_METRICS_PATH))
    return CollectorAddress(url, _without_secrets(url))


def switched_off(environ: Mapping[str, str] = os.environ) -> str | None:
    """Return the setting of the environment that turns metrics off; None if there is none."""
    if environ.get("OTEL_SDK_DISABLED", "").strip().lower() == "true":
        return "OTEL_SDK_DISABLED=true"
    return "OTEL_METRICS_EXPORTER=none" if environ.get("OTEL_METRICS_EXPORTER", "").strip() == "none" else None


def _otlp_setting(name: str, environ: Mapping[str, str]) -> str:
    """Return an OTLP variable of the environment. The one for metrics overrides the general one."""
    general = environ.get(f"OTEL_EXPORTER_OTLP_{name}", "")
    return (environ.get(f"OTEL_EXPORTER_OTLP_METRICS_{name}") or general).strip()


def _shared_endpoint(environ: Mapping[str, str]) -> str:
    """Return the address that is set for metrics, traces and logs together, or the default."""
    return (environ.get("OTEL_EXPORTER_OTLP_ENDPOINT") or _DEFAULT_ENDPOINT).removesuffix("/") + _METRICS_PATH


def _without_secrets(url: str) -> str:
    parts = urlsplit(url)
    return urlunsplit((parts.scheme, parts.netloc.rpartition("@")[2], parts.path, "", ""))


# --- Sending ---

_CREDENTIAL_PROVIDER_VARIABLES = (
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_METRICS_CREDENTIAL_PROVIDER",
    "OTEL_PYTHON_EXPORTER_OTLP_HTTP_CREDENTIAL_PROVIDER",
)
_LONGEST_PROBLEM = 300
"""The most characters of the sentence about a failed push."""


@dataclass(frozen=True)
class Pushed:
    """The result of one attempt. Without a `problem`, the collector took everything."""

    problem: str | None = None
    rejected: int = 0
    """How many data points the collector refused although it took others."""
    note: str = ""
    """The collector's remark, although it took everything."""


class Collector(OTLPMetricExporter):
    """Sends metrics to one collector, and calls `on_result` after each attempt."""

    def __init__(
        self,
        to: CollectorAddress,
        headers: Mapping[str, str] | None,
        on_result: Callable[[Pushed], None],
        **settings: Any,
    ) -> None:
        session = _session()
        session.hooks["response"].append(self._on_response)
        super().__init__(endpoint=to.url, headers=headers, session=session, **settings)
        self._target = to
        self._on_result = on_result
        self._answer = CollectorAnswer()
        """The last response of the present attempt; empty if there was none."""
        self._paused_until = 0.0
        """The monotonic time until which the collector has asked for no requests."""

    def export(
        self, metrics_data: MetricsData, timeout_millis: float | None = 10_000, **kwargs: Any
    ) -> MetricExportResult:
        """Send the metrics, and report the result. Never raises."""
        pause_left = self._paused_until - SYSTEM_CLOCK.now()
        if pause_left > 0:
            problem = f"{self._target.shown} did not take the metrics: it asked for a pause of {pause_left:.0f} s"
            self._on_result(Pushed(problem))
            return MetricExportResult.FAILURE
        self._answer = CollectorAnswer()
        with _captured_log_messages() as messages:
            try:
                result = super().export(metrics_data, timeout_millis, **kwargs)
            except Exception as error:
                messages.append(repr(error))
                result = MetricExportResult.FAILURE
        answer = self._answer
        if answer.pause:
            self._paused_until = SYSTEM_CLOCK.now() + answer.pause
        if answer.rejected:
            share = f"{answer.rejected:,} of {how_many(_count_data_points(metrics_data), 'number')}"
            problem = f"{self._target.shown} refused {share}: {self._hide_secrets(answer.problem)}"
            self._on_result(Pushed(problem, answer.rejected))
        elif result is MetricExportResult.SUCCESS and not answer.problem:
            self._on_result(Pushed(note=self._hide_secrets(answer.note)))
        else:
            self._on_result(Pushed(self._failure_sentence([*messages, answer.problem])))
            return MetricExportResult.FAILURE
        return result

    def _on_response(self, response: requests.Response, **_: Any) -> None:
        """Read a response before the library does. This is a hook of the `requests` session."""
        self._answer = read_answer(response.status_code, response.headers, response.content)
        response.headers.pop("location", None)  # never follow a redirect, which would turn the POST into a GET

    def _failure_sentence(self, messages: list[str]) -> str:
        why = self._hide_secrets("; ".join(dict.fromkeys(filter(None, messages))))
        return f"{self._target.shown} did not take the metrics: {why or 'no reason given'}"[:_LONGEST_PROBLEM]

    def _hide_secrets(self, text: str) -> str:
        text = text.replace(self._target.url, self._target.shown)
        query = urlsplit(self._target.url).query
        return text.replace(query, "…") if query else text


def _session(environ: Mapping[str, str] = os.environ) -> requests.Session:
    """Return a session, from the credential provider that the environment names, if it names one."""
    provider_name = next(filter(None, map(environ.get, _CREDENTIAL_PROVIDER_VARIABLES)), None)
    if provider_name is None:
        return requests.Session()
    for entry_point in entry_points(group="opentelemetry_otlp_credential_provider", name=provider_name):
        return cast("requests.Session", entry_point.load()())
    raise ConfigError("environment", (f"there is no credential provider {provider_name!r}; install its package",))


def _count_data_points(data: MetricsData) -> int:
    scopes = (scope for resource in data.resource_metrics for scope in resource.scope_metrics)
    return sum(len(metric.data.data_points) for scope in scopes for metric in scope.metrics)


_MESSAGES: ContextVar[list[str] | None] = ContextVar("messages", default=None)
"""The library's log messages from this thread's present attempt; None outside an attempt."""


class _LogHandler(logging.Handler):
    """Collects what the library logs during an attempt, on the thread of that attempt.

    Its presence also keeps Python from printing the library's warnings in a program without logging.
    """

    def emit(self, record: logging.LogRecord) -> None:
        """Add the message. If the library will try again, add only the reason."""
        messages = _MESSAGES.get()
        if messages is not None:
            will_retry = str(record.msg).startswith("Transient error")
            if will_retry and isinstance(record.args, tuple) and record.args:
                messages.append(str(record.args[0]))
            else:
                messages.append(record.getMessage())


logging.getLogger("opentelemetry").addHandler(_LogHandler())


@contextmanager
def _captured_log_messages() -> Iterator[list[str]]:
    """Collect what the library logs on this thread inside the block, in the list that is yielded."""
    messages: list[str] = []
    _MESSAGES.set(messages)
    try:
        yield messages
    finally:
        _MESSAGES.set(None)


# --- The answers of a collector: with status 200 it may still have refused something (OTLP specification) ---

LONGEST_PAUSE = 3600.0
"""Seconds; a collector that asks for a longer pause is tried again after this."""
_THROTTLING_STATUSES = (429, 503)
_LONGEST_QUOTE = 200
"""Characters of the collector's own text that are repeated."""


@dataclass(frozen=True)
class CollectorAnswer:
    """The meaning of one HTTP response of a collector."""

    problem: str = ""
    """Why the metrics were refused, or some of them. May be empty: the library has its own text for an error status."""
    rejected: int = 0
    """How many data points were refused although others were taken."""
    note: str = ""
    """The collector's remark, although it took everything."""
    pause: float = 0.0
    """Seconds for which the collector wants no further request."""


def read_answer(status: int, headers: Mapping[str, str], body: bytes) -> CollectorAnswer:
    """Return the meaning of a response with this HTTP status, headers and body."""
    if 300 <= status < 400:
        location = headers.get("location", "").partition("?")[0] or "another address"
        return CollectorAnswer(
            f"it redirects to {location}, which may be a login page; give the address of the collector itself"
        )
    if status >= 400:
        seconds = min(retry_after(headers), LONGEST_PAUSE) if status in _THROTTLING_STATUSES else 0.0
        pause = f"it asks for a pause of {seconds:.0f} s" if seconds else ""
        return CollectorAnswer("; ".join(filter(None, (_refusal_text(headers, body), pause))), pause=seconds)
    is_page = headers.get("content-type", "").startswith("text/html")  # a page may happen to be valid Protobuf
    response = None if is_page and body else _decode_success(body)
    if response is None:
        kind = headers.get("content-type") or "something else"
        return CollectorAnswer(f"what answers there is not a collector: it sent {kind} with HTTP status {status}")
    message = response.partial_success.error_message
    rejected = response.partial_success.rejected_data_points
    if rejected > 0:
        return CollectorAnswer(message[:_LONGEST_QUOTE] or "it gave no reason", rejected=rejected)
    return CollectorAnswer(note=message[:_LONGEST_QUOTE])


def _decode_success(body: bytes) -> ExportMetricsServiceResponse | None:
    """Decode a body as Protobuf, or as JSON, which some collectors always send. Return None if it is neither."""
    response = ExportMetricsServiceResponse()
    try:
        if body.lstrip().startswith(b"{"):
            ParseDict(json.loads(body), response, ignore_unknown_fields=True)
        else:
            response.ParseFromString(body)
    except (DecodeError, ParseError, ValueError, TypeError):
        return None
    return response


def _refusal_text(headers: Mapping[str, str], body: bytes) -> str:
    """Return the collector's own text about a refusal; "" if it sent none."""
    if not headers.get("content-type", "").startswith("application/x-protobuf"):
        return ""
    try:
        return str(Status.FromString(body).message)[:_LONGEST_QUOTE]
    except DecodeError:
        return ""
