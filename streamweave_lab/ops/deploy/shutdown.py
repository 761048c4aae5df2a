"""Compute the grace period: how long systemd or Kubernetes must wait for a service to end before they kill it.

After SIGTERM a run drains (it finishes the items in flight), saves its state in a last checkpoint, and exits. The
grace period must be longer than the time limits of these steps together.
"""

from __future__ import annotations

from dataclasses import dataclass
from math import floor, isfinite

from streamweave_lab.errors import ConfigError


@dataclass(frozen=True)
class ShutdownTimes:
    """How long each part of an orderly end may take, in seconds.

    Raises: ConfigError if a time is negative or not finite.
    """

    drain: float = 30.0
    """The timeout of the drain. Items that are left after it are dropped and counted."""
    checkpoint: float = 30.0
    """For the last checkpoint, which is written after the drain."""
    pre_stop: int = 0
    """In Kubernetes: whole seconds between the pod's removal from its Service and SIGTERM."""
    margin: float = 5.0
    """For the process itself to exit."""

    def __post_init__(self) -> None:
        problems = tuple(
            f"{name} = {seconds}: must be a number of seconds, 0 or more"
            for name, seconds in self.parts.items()
            if not (isfinite(seconds) and seconds >= 0)
        )
        if problems:
            raise ConfigError("the grace period", problems)

    @property
    def parts(self) -> dict[str, float]:
        """The seconds of each part, by its name in messages and generated comments."""
        return {
            "preStop": self.pre_stop,
            "drain timeout": self.drain,
            "checkpoint timeout": self.checkpoint,
            "margin": self.margin,
        }

    @property
    def total(self) -> float:
        """The sum of all parts."""
        return sum(self.parts.values())

    def grace_period(self, wanted: int | None = None) -> int:
        """Return `wanted`, or by default the least number of whole seconds that is more than the total.

        Raises: ConfigError if `wanted` is not more than the total, because the process could be killed while it drains.
        """
        least = floor(self.total) + 1
        if wanted is None:
            return least
        if wanted >= least:
            return wanted
        terms = " + ".join(f"{name} {seconds:g} s" for name, seconds in self.parts.items())
        other_parts = self.total - self.drain
        longest_drain = wanted - 1 - other_parts  # one second less, so that the total stays below `wanted`
        alternative = f", or a drain timeout of at most {longest_drain:g} s" if longest_drain > 0 else ""
        problem = f"a grace period of {wanted} s is too short for {terms} = {self.total:g} s"
        raise ConfigError("the grace period", (f"{problem}; give at least {least} s{alternative}",))
