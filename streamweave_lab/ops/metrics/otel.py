"""Push the metrics of a run to an OpenTelemetry collector: the same numbers that /metrics serves. This is `run.export`.

OpenTelemetry's SDK does the timing, on a thread of its own. For each push it calls one callback for each metric (a
Family), and these read the run's Status, the document that describes the whole run. A Collector then sends the numbers
and reports the result, which Export counts and turns into events of the run.

A run is *settled* when it has ended and its final numbers are counted. The last push waits briefly for that.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from types import TracebackType
from typing import Any, Self
from weakref import WeakSet

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration, seconds_if_duration
from streamweave_lab.helpers.extras import needing
from streamweave_lab.ops.identity import instance_id
from streamweave_lab.ops.metrics.series_limit import FOLDED, Series, measured, port_limit, report_folded
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.lag import MAX_SPLIT_LAGS
from streamweave_lab.status.metrics import FAMILIES, Family
from streamweave_lab.status.signals.figures import ProcessStatus

with needing("run.export()", "otel"):
    from opentelemetry.metrics import CallbackOptions, Observation
    from opentelemetry.sdk.metrics import MeterProvider, ObservableCounter, ObservableGauge
    from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
    from opentelemetry.sdk.resources import OTELResourceDetector, Resource

    from streamweave_lab.ops.metrics.otel_histograms import Histograms
    from streamweave_lab.ops.metrics.otlp import Collector, CollectorAddress, Pushed, switched_off, target

LAST_SECONDS = 3.0
"""The longest time that the end of a process waits for the last push."""
_LAST_SECONDS_AFTER_FAILURE = 1.0
"""The same, if the push before has failed."""
_SETTLE_SECONDS = 2.0
"""The longest wait for an ended run to count its final numbers, which belong into the last push."""


def export(
    run: BaseRun,
    endpoint: str | None = None,
    *,
    every: Duration | None = None,
    headers: Mapping[str, str] | None = None,
    ports: int | None = None,
) -> Export:
    """Push the metrics of `run` to the collector at `endpoint` every `every` seconds, and once more at its end.

    Missing arguments come from the OTEL_* variables of the environment; the defaults are port 4318 of this machine and
    60 seconds. `headers` are sent with each push. At most `ports` ports have series of their own, by default as many as
    STREAMWEAVE_METRICS_PORTS says, or 1000. An earlier export of a run of this name to the same address is closed, so a
    cell can be run twice.

    Raises: ValueError if the address or the interval is wrong; ConfigError if the environment asks for something that
    is not supported.
    """
    every = seconds_if_duration("export", "every", every)
    if every is not None and not 0 < every < math.inf:
        raise ValueError(f"every= must be a number of seconds above 0, not {every!r}")
    to = target(endpoint)  # `to.shown` is the address without secrets
    limit = port_limit() if ports is None else ports
    for earlier in list(_open_exports):
        if earlier.run.name == run.name and earlier.endpoint == to.shown:
            earlier.close_soon()
    new_export = Export(run, to, headers, every, limit)
    _open_exports.add(new_export)
    report_folded(run, run.status(), limit)  # warns if the graph has more ports than the limit
    if run.settled:
        new_export.close_soon()
    else:
        run.on_end(new_export.close_soon)
    return new_export


class Export:
    """Pushes the metrics of one run until the run has ended or `close` is called. A context manager.

    `pushed` counts the pushes that the collector took completely, `missed` the others. `rejected` counts single numbers
    that it refused while it took others. `problem` says what was wrong with the last push. The run continues in any
    case.
    """

    def __init__(
        self, run: BaseRun, to: CollectorAddress, headers: Mapping[str, str] | None, every: float | None, limit: int
    ) -> None:
        self.run = run
        self.endpoint = to.shown
        """The collector's address, without secrets."""
        self.off = switched_off()
        """The setting of the environment that turns pushing off; None if there is none."""
        self.pushed = 0
        self.missed = 0
        self.rejected = 0
        self.problem: str | None = None
        self._last_note = ""
        """The collector's last remark on a successful push, so that it is not reported twice."""
        self._series_by_metric: dict[str, Series] = {}
        """The numbers of the present push."""
        self._process: ProcessStatus | None = None
        self._close_lock = threading.Lock()
        self._closed = False
        self._provider: MeterProvider | None = None
        if not self.off:
            self._provider = self._start(Collector(to, headers, self._on_push_result), every, limit)

    def __repr__(self) -> str:
        remark = ""
        if self.off:
            remark = f", {self.off}"
        elif self._closed:
            remark = ", closed"
        elif self.problem:
            remark = f": {self.problem}"
        return f"<Export of run {self.run.name!r} to {self.endpoint}{remark}>"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()

    def push(self, timeout: Duration = 10.0) -> bool:
        """Push now, within `timeout` seconds. Return whether the collector took everything."""
        timeout = seconds_if_duration("push", "timeout", timeout)
        if self._provider is None or self._closed:
            return False
        before = self.pushed
        with suppress(Exception):  # the timeout
            self._provider.force_flush(timeout * 1000)
        return self.pushed > before

    def close(self, timeout: Duration = LAST_SECONDS) -> None:
        """Push once more and stop, within `timeout` seconds. The run continues. Safe to call twice."""
        timeout = seconds_if_duration("close", "timeout", timeout)
        with self._close_lock:
            if self._closed or self._provider is None:
                return
            self._closed = True
            with suppress(Exception):  # the timeout
                self._provider.shutdown(timeout * 1000)

    def close_soon(self) -> None:
        """Close in a thread of its own, without waiting. The end of the process waits for that thread."""
        with suppress(RuntimeError):  # the interpreter is ending and starts no more threads
            threading.Thread(target=self._close_when_settled, name=f"last export {self.run.name}").start()

    def _close_when_settled(self) -> None:
        deadline = SYSTEM_CLOCK.now() + _SETTLE_SECONDS
        pause = threading.Event()  # never set; only used to sleep
        while self.run.status().state in ENDED and not self.run.settled and SYSTEM_CLOCK.now() < deadline:
            pause.wait(0.01)
        self.close(_LAST_SECONDS_AFTER_FAILURE if self.problem else LAST_SECONDS)

    def _start(self, collector: Collector, every: float | None, limit: int) -> MeterProvider:
        """Push every `every` seconds, from a thread of the library."""
        # The SDK has a limit of its own, and drops series beyond it silently. Raise it to fit `limit` ports: a node has
        # up to four series in one metric, and a source one for each of its partitions, up to about MAX_SPLIT_LAGS.
        sources = sum(node.role == "source" for node in self.run.status().nodes)
        max_series = max(2000, 4 * limit, (MAX_SPLIT_LAGS + 2) * sources)
        reader = PeriodicExportingMetricReader(
            collector,
            None if every is None else every * 1000,
            cardinality_limits={ObservableCounter: max_series, ObservableGauge: max_series},
            metric_producers=[Histograms(self._series_of)],
        )
        provider = MeterProvider([reader], _resource(self.run.name), shutdown_on_exit=False)
        meter = provider.get_meter("streamweave_lab")
        for family in (*FAMILIES, FOLDED):  # FOLDED counts the nodes that were combined because of `limit`
            if family.kind == "histogram":
                continue
            create_instrument: Callable[..., Any] = meter.create_observable_gauge
            if family.kind == "counter":
                create_instrument = meter.create_observable_counter
            create_instrument(
                family.instrument, [partial(self._observe, family, limit)], unit=family.unit, description=family.what
            )
        # These two have the names of OpenTelemetry's conventions.
        memory, cpu = partial(self._observe_process, "memory_bytes"), partial(self._observe_process, "cpu_seconds")
        meter.create_observable_up_down_counter("process.memory.usage", [memory], "By", "Resident memory.")
        meter.create_observable_counter("process.cpu.time", [cpu], "s", "Processor time.")
        return provider

    def _series_of(self, family: Family) -> Series:
        return self._series_by_metric.get(family.name, {})

    def _observe_process(self, field: str, _: CallbackOptions) -> Iterable[Observation]:
        number = None if self._process is None else getattr(self._process, field)
        return [] if number is None else [Observation(number)]

    def _observe(self, family: Family, limit: int, _: CallbackOptions) -> Iterable[Observation]:
        """Yield the numbers of one metric to the SDK. All numbers of one push come from the same Status.

        The SDK asks for the metrics in the order of their creation. So the first reads the Status, and others reuse it.
        """
        if family is FAMILIES[0]:
            status = self.run.status()
            self._series_by_metric = {each.name: series for each, series in measured(status, limit)}
            self._process = next(iter(status.processes), None)
        for labels, number in self._series_of(family).items():
            if math.isfinite(number):
                yield Observation(number, dict(zip(family.labels, labels, strict=True)))

    def _on_push_result(self, result: Pushed) -> None:
        """Count a push. Add an event to the run (`_tell`) when pushes begin to fail, recover, or lose numbers."""
        was_failing = self.problem is not None
        is_first_rejection = result.rejected > 0 and self.rejected == 0
        self.problem = result.problem
        self.rejected += result.rejected
        if result.problem is None:
            self.pushed += 1
            if was_failing:
                self.run._tell("export.recovered", f"{self.endpoint} takes the metrics again")
            if result.note and result.note != self._last_note:
                self.run._tell("export.advised", f"{self.endpoint} took the metrics, and says: {result.note}")
            self._last_note = result.note or self._last_note
            return
        self.missed += 1
        if not was_failing or is_first_rejection:
            event = "export.rejected" if result.rejected else "export.failed"
            self.run._tell(event, result.problem, "warning")


_open_exports: WeakSet[Export] = WeakSet()


def _resource(name: str) -> Resource:
    """Describe the sender. Its service is `name` unless the environment gives one; its instance id is that of logs."""
    created = Resource.create({}).merge(Resource({"service.instance.id": instance_id()}))
    from_environment = OTELResourceDetector().detect().attributes
    return created if "service.name" in from_environment else created.merge(Resource({"service.name": name}))


__all__ = ["LAST_SECONDS", "Export", "export", "target"]
