"""AdviceTrial: follow a run after the change of an Advice, until it is known what that has brought.

This file deals with what can happen to any measurement: the change is not in force yet, the run is paused or ends, or
another change comes. The figure and the verdict are those of the `Measurement` for the cause.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import Any

from streamweave_lab.status.advice.effect import Effect, InterimResult, Measurement
from streamweave_lab.status.advice.late import LateShare
from streamweave_lab.status.advice.offer import Advice, Cause, is_in_force
from streamweave_lab.status.advice.silent import Standing
from streamweave_lab.status.advice.slots import ThroughputMeasurement
from streamweave_lab.status.document import Status

_MEASUREMENTS: dict[Cause, Callable[[Advice, Status], Measurement]] = {
    "slots": ThroughputMeasurement,
    "late": LateShare,
    "silent": Standing,
}


class AdviceTrial:
    """Measures the effect of an Advice. Make it with the Status from just before the change, and show it later ones."""

    def __init__(self, advice: Advice, before: Status) -> None:
        self.advice = advice
        self._measurement = _MEASUREMENTS[advice.cause](advice, before)
        self._started_at = before.started_at
        self._settings: tuple[Any, ...] | None = None
        """The configuration with the change; None until that is in force."""
        self._last = before
        """The last Status under that configuration."""
        self.effect = self._effect_of(InterimResult("measuring", "the change is on its way"))
        """The last answer of `observe`."""

    def observe(self, status: Status) -> Effect:
        """Take a later Status, about one a second, and return what is known. A final Effect stays as it is."""
        if not self.effect.is_final:
            self.effect = self._effect_of(self._finding_in(status))
        return self.effect

    def give_up(self, why: str) -> Effect:
        """End the measuring, and return the verdict from what was seen. If that is too little, it is "unknown"."""
        if not self.effect.is_final:
            self.effect = self._effect_of(self._conclusion(why))
        return self.effect

    def note_rollback(self, reasons: Sequence[str]) -> Effect:
        """End the measuring, because `verify` has taken the change back for these reasons."""
        self.effect = self._effect_of(InterimResult("worse", f"the change was taken back: {'; '.join(reasons)}"))
        return self.effect

    def _finding_in(self, status: Status) -> InterimResult:
        if status.started_at != self._started_at:
            return self._conclusion("another run has taken its place")
        if status.state in ("draining", "suspending", "stopped", "failed"):
            self._last = status
            return self._conclusion("the run has failed" if status.state == "failed" else "the run came to its end")
        if self._settings is None and is_in_force(self.advice, status):
            self._settings = _settings_in(status)
        if self._settings is None:
            return InterimResult("measuring", "the change is on its way")
        if self._settings != _settings_in(status):
            return self._conclusion(
                "another change came" if is_in_force(self.advice, status) else "the change was undone"
            )
        if status.state != "running" or status.stale_seconds is not None:
            self._measurement.interrupt()
            return InterimResult(
                "measuring", "the run is paused" if status.state == "paused" else "the run does not answer"
            )
        if _last_pause(status) > _last_pause(self._last):  # it may have begun and ended since the last look
            self._measurement.interrupt()
        self._last = status
        return self._measurement.observe(status)

    def _conclusion(self, why: str) -> InterimResult:
        return self._measurement.conclude(self._last) or InterimResult(
            "unknown", f"{why} before the effect could be measured"
        )

    def _effect_of(self, finding: InterimResult) -> Effect:
        measurement = self._measurement
        before, after = measurement.before, finding.after
        before_text, after_text = ("" if value is None else measurement.text_of(value) for value in (before, after))
        return Effect(finding.verdict, finding.sentence, measurement.figure, before, after, before_text, after_text)


def _last_pause(status: Status) -> float:
    """Return when the run was last paused, as wall time."""
    return next((event.at for event in status.events if event.event == "run.paused"), -inf)


def _settings_in(status: Status) -> tuple[Any, ...]:
    """Return what tells configurations apart. On workers `config` may follow `tunable` later, so leave tuning out."""
    values = status.config.values if status.config else {}
    return status.tunable, {name: value for name, value in values.items() if name.rstrip("_") != "tune"}
