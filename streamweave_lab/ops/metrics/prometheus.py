"""Give the metrics of a run to Prometheus. The run's HTTP server calls this for each request to /metrics.

Nothing is counted here. At each scrape, the numbers are read from the run's Status, the document that describes the
whole run. A *family* defines one metric, and a *series* is its number for one set of label values.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import accumulate

from prometheus_client import CollectorRegistry, Metric, ProcessCollector, generate_latest
from prometheus_client.exposition import choose_encoder
from prometheus_client.registry import Collector
from prometheus_client.utils import floatToGoString

from streamweave_lab.ops.metrics.buckets import EXPORTED_BOUNDS, bucket_counts
from streamweave_lab.ops.metrics.series_limit import measured, port_limit
from streamweave_lab.status.document import Status
from streamweave_lab.status.metrics import Kind
from streamweave_lab.status.signals.durations import Durations

_SUFFIX_BY_KIND: dict[Kind, str] = {"counter": "_total", "info": "_info", "gauge": "", "stateset": ""}
_BOUND_LABELS = (*map(floatToGoString, EXPORTED_BOUNDS), "+Inf")


def registry(status: Callable[[], Status], limit: int | None = None) -> CollectorRegistry:
    """Return a registry with the metrics of one run, and the usual `process_*` of this process.

    `status()` returns the run's present Status. At most `limit` ports (the inputs and outputs of the graph's nodes)
    have series of their own; by default as many as STREAMWEAVE_METRICS_PORTS says, or 1000.

    Raises: ConfigError if that variable is not a positive number.
    """
    run_registry = CollectorRegistry(auto_describe=False)  # which metrics a run has is known only at a scrape
    run_registry.register(_RunCollector(status, port_limit() if limit is None else limit))
    ProcessCollector(registry=run_registry)
    return run_registry


def exposition(run_registry: CollectorRegistry, accept: str) -> tuple[bytes, str]:
    """Return the metrics and their content type: text 0.0.4, unless the Accept header asks for OpenMetrics."""
    if "application/openmetrics-text" not in accept:
        return generate_latest(run_registry), "text/plain; version=0.0.4; charset=utf-8"
    encode, content_type = choose_encoder(accept)
    return encode(run_registry), content_type


class _RunCollector(Collector):
    """Reads the Status of one run at each scrape."""

    def __init__(self, status: Callable[[], Status], limit: int) -> None:
        self._read_status = status
        self._port_limit = limit

    def collect(self) -> Iterator[Metric]:
        """Yield every metric that has a number now, with a sample for each of its series."""
        for family, series in measured(self._read_status(), self._port_limit):
            metric = Metric(family.metric, documentation=family.what, typ=family.kind)
            for labels, value in series.items():
                named = dict(zip(family.labels, labels, strict=True))
                if family.kind == "histogram":
                    _add_histogram(metric, named, value)
                else:
                    metric.add_sample(metric.name + _SUFFIX_BY_KIND[family.kind], named, value)
            yield metric


def _add_histogram(metric: Metric, labels: dict[str, str], durations: Durations) -> None:
    counts = bucket_counts(durations)
    for bound, count in zip(_BOUND_LABELS, accumulate(counts), strict=True):
        metric.add_sample(f"{metric.name}_bucket", {**labels, "le": bound}, count)
    metric.add_sample(f"{metric.name}_count", labels, sum(counts))
    metric.add_sample(f"{metric.name}_sum", labels, durations.seconds)
