"""Hand finished histograms to OpenTelemetry's SDK, whose own instruments take only single measurements."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator

from opentelemetry.sdk.environment_variables import OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE
from opentelemetry.sdk.metrics.export import (
    AggregationTemporality,
    Histogram,
    HistogramDataPoint,
    Metric,
    MetricProducer,
    ScopeMetrics,
)
from opentelemetry.sdk.util.instrumentation import InstrumentationScope

from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.ops.metrics.buckets import EXPORTED_BOUNDS, bucket_counts
from streamweave_lab.ops.metrics.series_limit import Series
from streamweave_lab.status.metrics import FAMILIES, Family, Labels

_SCOPE = InstrumentationScope("streamweave_lab.histograms")
"""With the scope of the other metrics, these would take their place in the request."""


class Histograms(MetricProducer):
    """Adds the histograms to each push. The SDK asks for them after it has read the other metrics."""

    def __init__(self, series_of: Callable[[Family], Series]) -> None:
        self._series_of = series_of
        preference = os.environ.get(OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE, "")
        self._sends_deltas = preference.strip().lower() in ("delta", "lowmemory")
        self._since = _nanoseconds()
        self._sent: dict[tuple[str, Labels], tuple[list[int], float]] = {}
        """If it sends deltas: the counts and the sum of each series at the last push."""

    def produce(self, timeout_millis: float = 10_000) -> list[ScopeMetrics]:
        """Return the histograms of the present push."""
        now = _nanoseconds()
        temporality = AggregationTemporality.DELTA if self._sends_deltas else AggregationTemporality.CUMULATIVE
        metrics = [
            Metric(family.instrument, family.what, family.unit, Histogram(points, temporality))
            for family in FAMILIES
            if family.kind == "histogram" and (points := list(self._points(family, now)))
        ]
        if self._sends_deltas:
            self._since = now
        return [ScopeMetrics(_SCOPE, metrics, "")] if metrics else []

    def _points(self, family: Family, now: int) -> Iterator[HistogramDataPoint]:
        for labels, durations in self._series_of(family).items():
            counts, seconds = bucket_counts(durations), durations.seconds
            if self._sends_deltas:
                counts_before, seconds_before = self._sent.get((family.name, labels), ([0] * len(counts), 0.0))
                self._sent[family.name, labels] = counts, seconds
                counts = [max(0, count - before) for count, before in zip(counts, counts_before, strict=True)]
                seconds = max(0.0, seconds - seconds_before)
            named = dict(zip(family.labels, labels, strict=True))
            yield HistogramDataPoint(named, self._since, now, sum(counts), seconds, counts, EXPORTED_BOUNDS, None, None)


def _nanoseconds() -> int:
    return round(SYSTEM_CLOCK.wall() * 1e9)
