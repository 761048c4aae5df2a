"""The metrics of a run for Prometheus, made from its Status at each scrape."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from prometheus_client import CONTENT_TYPE_PLAIN_0_0_4, CollectorRegistry, Metric, generate_latest
from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector

from streamweave_lab.ops.metrics.series_limit import measured, port_limit
from streamweave_lab.status.document import Status
from streamweave_lab.status.metrics import Kind

_SUFFIX: dict[Kind, str] = {"counter": "_total", "info": "_info", "gauge": "", "stateset": ""}


def registry(status: Callable[[], Status], limit: int | None = None) -> CollectorRegistry:
    """Return a registry with the metrics of one run and nothing else.

    At most `limit` ports have series of their own; by default as many as STREAMWEAVE_METRICS_PORTS says, or 1000.

    Raises: ConfigError if that variable is not a positive number.
    """
    own = CollectorRegistry()
    own.register(_RunCollector(status, port_limit() if limit is None else limit))
    return own


def exposition(own: CollectorRegistry, accept: str) -> tuple[bytes, str]:
    """Return the metrics and their content type: text 0.0.4, unless the Accept header asks for OpenMetrics."""
    if "application/openmetrics-text" not in accept:
        return generate_latest(own), CONTENT_TYPE_PLAIN_0_0_4
    encode, content_type = choose_encoder(accept)
    return encode(own), content_type


class _RunCollector(Collector):
    """Reads the Status of one run at each scrape."""

    def __init__(self, status: Callable[[], Status], limit: int) -> None:
        self._status, self._limit = status, limit

    def describe(self) -> list[Metric]:
        """Return nothing: which metrics a run has is known only at a scrape."""
        return []

    def collect(self) -> Iterator[Metric]:
        """Yield every metric that has a number now, each with one set of labels."""
        for family, series in measured(self._status(), self._limit):
            metric = Metric(family.metric, family.what, family.kind)
            sample = family.metric + _SUFFIX[family.kind]
            for labels, number in series.items():
                metric.add_sample(sample, dict(zip(family.labels, labels, strict=True)), number)
            yield metric


__all__ = ["exposition", "registry"]
