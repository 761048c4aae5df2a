"""How a recorded run ended, or what was last known of it. The next run has this in its Status."""

from __future__ import annotations

from dataclasses import dataclass, replace

from streamweave_lab.showing import byte_size, duration, instant, printable

_GROWN = 1.5
"""Memory is said to have grown from this factor on."""
_SOON = 5.0
"""Seconds within which an idle run would have written that it works again."""


@dataclass(frozen=True)
class RunEnd:
    """The end of a recorded run. `str(end)` says it in words that follow "the run". Times are wall time in seconds."""

    how: str
    """One of "failed", "finished", "drained", "timed_out", "suspended", "not_suspended" and "stopped"; "killed" if
    the process ended without a word, "running" if the run still works, and "unknown" if its record is damaged.
    A start whose run could not begin is "refused"."""
    graph: str = ""
    number: int = 0
    """The runs of a graph in one store are counted from 1."""
    process: str = ""
    """As "host:process id". Of a run on workers: the process that started it."""
    started_at: float | None = None
    heard_at: float | None = None
    """When it ended, or else when it last wrote to its record."""
    silent_seconds: float = 0.0
    """How soon after `heard_at` it would have written again."""
    state: str = ""
    """Its state at `heard_at`."""
    summary: str = ""
    """What the run itself said about its end."""
    node: str | None = None
    """The node that failed. `error` and `item` are as in the event about that."""
    error: str | None = None
    item: str | None = None
    signal: str | None = None
    """The last signal that asked it to end, such as "SIGTERM"."""
    memory_bytes: int | None = None
    """The resident memory of its process at `heard_at`; None if the system does not tell."""
    first_memory_bytes: int | None = None
    memory_limit_bytes: int | None = None
    """The limit of its container or service; None if none is known."""
    blocked_seconds: float = 0.0
    """For how long its event loop had not answered at `heard_at`."""
    blocked_by: str | None = None
    blocked_in: str | None = None
    """The line at which the loop stood, such as "shop.py, line 12, in price"."""
    bad_before: int = 0
    """How many runs just before it failed or were killed, in quick succession. 0 once it has run for ten minutes."""
    first_bad: str = ""
    """How the first of those ended."""
    saved_at: float | None = None
    """When it wrote its newest checkpoint; None if it wrote none."""

    @property
    def is_bad(self) -> bool:
        """Whether the run failed or was killed."""
        return self.how in ("failed", "killed")

    def __str__(self) -> str:
        said = self.sentence
        if self.is_bad and self.bad_before:
            said += f"; {self.bad_before + 1:,} runs in a row have ended badly, and the first {self.first_bad}"
        return said

    @property
    def sentence(self) -> str:
        """As `str(end)`, but about this run only."""
        when = "an unknown time" if self.heard_at is None else instant(int(self.heard_at))
        match self.how:
            case "unknown":
                return "ended in an unknown way, because its record is damaged"
            case "running":
                parts = [f"is still {self.state}", f"it was last heard of at {when}", self._blocked()]
            case "killed":
                during = "" if self.state == "running" else f" while it was {self.state}"
                heard = f"it was last heard of at {when}"
                if self.silent_seconds:
                    heard += f" and ended or froze within {duration(self.silent_seconds)} of that"
                causes = [self._signal(), self._blocked(), self._memory()]
                parts = [f"was killed or crashed{during}", heard, *causes, self._saved()]
            case "refused":
                parts = [f"could not start at {when}: {self.summary}"]
            case "failed":
                item = "" if self.item is None else f"the item was {self.item}"
                parts = [f"failed at {when}: {self.summary.removeprefix('has failed: ')}", item, self._signal()]
            case _:
                parts = [self.summary, self._signal()]
        return printable("; ".join(filter(None, parts)))

    def without_data(self) -> RunEnd:
        """Return this without the item, and with only the type of a node's error, whose text may quote the item."""
        if not (self.node and self.error):
            return replace(self, item=None)
        kind = self.error.partition("(")[0]
        kind = kind if kind.isidentifier() else "an error"
        return replace(self, item=None, error=kind, summary=self.summary.replace(self.error, kind))

    def _signal(self) -> str:
        return f"it had got {self.signal}" if self.signal else ""

    def _saved(self) -> str:
        if self.saved_at is None or self.heard_at is None or self.heard_at - self.saved_at < 1:
            return ""
        most = duration(self.heard_at + min(self.silent_seconds, _SOON) - self.saved_at)
        return f"up to {most} of its work are in no checkpoint"

    def _blocked(self) -> str:
        if not self.blocked_seconds:
            return ""
        place = f" ({self.blocked_in})" if self.blocked_in else ""
        return f"{self.blocked_by or 'something'} had blocked its event loop for {self.blocked_seconds:.0f} s{place}"

    def _memory(self) -> str:
        used, first, limit = self.memory_bytes, self.first_memory_bytes, self.memory_limit_bytes
        if used is None:
            return ""
        of = f" of {byte_size(limit)}" if limit else ""
        grown = f", up from {byte_size(first)}" if first and used > _GROWN * first else ""
        return f"its process used {byte_size(used)}{of} of memory{grown}"
