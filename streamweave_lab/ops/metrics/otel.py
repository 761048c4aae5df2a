"""Push the metrics of a run to an OpenTelemetry collector: the same numbers that /metrics serves."""

from __future__ import annotations

import math
import threading
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from types import TracebackType
from typing import Any, Self
from weakref import WeakSet

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.durations import Duration, seconds_if_duration
from streamweave_lab.engine.base_run import OwnRun
from streamweave_lab.extras import needing
from streamweave_lab.ops.identity import instance_id
from streamweave_lab.ops.metrics.series_limit import FOLDED, Series, measured, port_limit, report_folded
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.lag import MOST_LAGS
from streamweave_lab.status.metrics import FAMILIES, Family

with needing("run.export()", "otel"):
    from opentelemetry.metrics import CallbackOptions, Observation
    from opentelemetry.sdk.metrics import MeterProvider, ObservableCounter, ObservableGauge
    from opentelemetry.sdk.metrics.export import PeriodicExportingMetricReader
    from opentelemetry.sdk.resources import OTELResourceDetector, Resource

    from streamweave_lab.ops.metrics.otlp import Collector, Pushed, Target, switched_off, target

LAST_SECONDS = 3.0
"""The longest time that the end of a process waits for the last push."""
_LAST_SECONDS_AFTER_FAILURE = 1.0
"""The same, if the push before has failed."""
_REPORT_SECONDS = 2.0
"""The longest wait for the report of an ended run, whose numbers belong into the last push."""


def export(
    run: OwnRun,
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
    to, limit = target(endpoint), port_limit() if ports is None else ports
    for earlier in [each for each in _exports if (each.run.name, each.endpoint) == (run.name, to.shown)]:
        earlier.close_soon()
    made = Export(run, to, headers, every, limit)
    _exports.add(made)
    report_folded(run, run.status(), limit)
    if run.settled:
        made.close_soon()
    else:
        run.on_end(made.close_soon)
    return made


class Export:
    """Pushes the metrics of one run until the run has ended or `close` is called. A context manager.

    `pushed` counts the pushes that the collector took completely, `missed` the others. `rejected` counts single numbers
    that it refused while it took others. `problem` says what was wrong with the last push. The run continues in any
    case.
    """

    def __init__(
        self, run: OwnRun, to: Target, headers: Mapping[str, str] | None, every: float | None, limit: int
    ) -> None:
        self.run, self.endpoint = run, to.shown
        self.off = switched_off()
        """The setting of the environment that turns pushing off; None if there is none."""
        self.pushed = self.missed = self.rejected = 0
        self.problem: str | None = None
        self._note = ""
        self._closing = threading.Lock()
        self._closed = False
        self._provider = None if self.off else self._start(Collector(to, headers, self._take_result), every, limit)

    def __repr__(self) -> str:
        how = f", {self.off}" if self.off else ", closed" if self._closed else f": {self.problem}" * bool(self.problem)
        return f"<Export of run {self.run.name!r} to {self.endpoint}{how}>"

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
        with self._closing:
            if self._closed or self._provider is None:
                return
            self._closed = True
            with suppress(Exception):  # the timeout
                self._provider.shutdown(timeout * 1000)

    def close_soon(self) -> None:
        """Close in a thread of its own, without waiting. The end of the process waits for that thread."""
        with suppress(RuntimeError):  # the interpreter is ending and starts no more threads
            threading.Thread(target=self._close_with_report, name=f"last export {self.run.name}").start()

    def _close_with_report(self) -> None:
        give_up = SYSTEM_CLOCK.now() + _REPORT_SECONDS
        pause = threading.Event()
        while self.run.status().state in ENDED and not self.run.settled and SYSTEM_CLOCK.now() < give_up:
            pause.wait(0.01)
        self.close(_LAST_SECONDS_AFTER_FAILURE if self.problem else LAST_SECONDS)

    def _start(self, collector: Collector, every: float | None, limit: int) -> MeterProvider:
        """Push every `every` seconds, from a thread of the library."""
        # The library has a limit of its own, and drops series silently. A node has up to four series in one metric,
        # and a source one for each of its splits.
        sources = sum(node.role == "source" for node in self.run.status().nodes)
        most = max(2000, 4 * limit, (MOST_LAGS + 2) * sources)
        reader = PeriodicExportingMetricReader(
            collector,
            None if every is None else every * 1000,
            cardinality_limits={ObservableCounter: most, ObservableGauge: most},
        )
        provider = MeterProvider([reader], _resource(self.run.name), shutdown_on_exit=False)
        meter = provider.get_meter("streamweave_lab")
        numbers = _Numbers(self.run.status, limit)
        for family in (*FAMILIES, FOLDED):
            make: Callable[..., Any] = meter.create_observable_gauge
            if family.kind == "counter":
                make = meter.create_observable_counter
            make(family.instrument, [numbers.of(family)], unit=family.unit, description=family.what)
        return provider

    def _take_result(self, result: Pushed) -> None:
        """Count a push. Emit an event when pushes begin to fail, when they succeed again, and for refused numbers."""
        before, self.problem = self.problem, result.problem
        rejected_before, self.rejected = self.rejected > 0, self.rejected + result.rejected
        if result.problem is None:
            self.pushed += 1
            if before is not None:
                self.run._tell("export.recovered", f"{self.endpoint} takes the metrics again")
            if result.note and result.note != self._note:
                self.run._tell("export.advised", f"{self.endpoint} took the metrics, and says: {result.note}")
            self._note = result.note or self._note
            return
        self.missed += 1
        if before is None or (result.rejected and not rejected_before):
            event = "export.rejected" if result.rejected else "export.failed"
            self.run._tell(event, result.problem, "warning")


class _Numbers:
    """Gives all metrics of a push the same Status. The library asks for the first metric first."""

    def __init__(self, status: Callable[[], Status], limit: int) -> None:
        self._status, self._limit = status, limit
        self._now: dict[str, Series] = {}

    def of(self, family: Family) -> Callable[[CallbackOptions], Iterable[Observation]]:
        """Return the function that the library calls for the numbers of `family`."""

        def observe(_: CallbackOptions) -> Iterable[Observation]:
            if family is FAMILIES[0]:
                self._now = {each.name: series for each, series in measured(self._status(), self._limit)}
            for labels, number in self._now.get(family.name, {}).items():
                if math.isfinite(number):
                    yield Observation(number, dict(zip(family.labels, labels, strict=True)))

        return observe


_exports: WeakSet[Export] = WeakSet()


def _resource(name: str) -> Resource:
    """Return the sender: the service is the graph, unless the environment names another; the instance, as in logs."""
    created = Resource.create({}).merge(Resource({"service.instance.id": instance_id()}))
    given = OTELResourceDetector().detect().attributes
    return created if "service.name" in given else created.merge(Resource({"service.name": name}))


__all__ = ["LAST_SECONDS", "Export", "export", "target"]
