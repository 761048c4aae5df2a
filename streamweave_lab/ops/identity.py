"""Name the sender of logs and metrics: the service, and this instance of it.

Both use the same names, so that a monitoring system can match the logs of a process with its metrics. The names come
from OpenTelemetry's standard environment variables, in which the sender is called the "resource".
"""

from __future__ import annotations

import os
from functools import cache
from urllib.parse import unquote
from uuid import uuid4


def service_name(graph: str | None) -> str:
    """Return OTEL_SERVICE_NAME, or what OTEL_RESOURCE_ATTRIBUTES says, or the name of the graph."""
    return os.environ.get("OTEL_SERVICE_NAME") or resource().get("service.name") or graph or "streamweave_lab"


def instance_id() -> str:
    """Return the `service.instance.id` of this process: what OTEL_RESOURCE_ATTRIBUTES says, or else a random UUID."""
    return resource().get("service.instance.id") or _random_id(os.getpid())


def resource() -> dict[str, str]:
    """Return OTEL_RESOURCE_ATTRIBUTES ("key=value,key=value", percent-encoded) without its malformed parts."""
    text = os.environ.get("OTEL_RESOURCE_ATTRIBUTES", "")
    pairs = (pair.partition("=") for pair in text.split(",") if "=" in pair)
    return {unquote(key.strip()): unquote(value.strip()) for key, _, value in pairs if key.strip()}


@cache
def _random_id(_process_id: int) -> str:
    """Return a random id. The argument is only the key of the cache, so that a forked process gets an id of its own."""
    return str(uuid4())
