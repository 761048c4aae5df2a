"""Describe how an earlier run ended, so that the next run can report it as `Status.previous_run`.

A run keeps a record of itself in its checkpoint store: it writes a heartbeat from time to time, and a last entry when
it ends. A `RunEnd` is read from that record. A process that was killed writes no last entry, so then the fields hold
what its last heartbeat said, such as its memory use, which may hint at the cause.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from streamweave_lab.helpers.showing import byte_size, duration, instant, printable

_NOTABLE_MEMORY_GROWTH = 1.5
"""Memory is said to have grown from this factor on."""
_MAX_UNRECORDED_SECONDS = 5.0
"""The most work that a run can have done after its last heartbeat.

An idle run may stay silent for longer, but writes a heartbeat within this time once it has work again.
"""


@dataclass(frozen=True)
class RunEnd:
    """The end of a recorded run. `str(end)` says it in words that follow "the run". Times are wall time in seconds."""

    how: str
    """One of "failed", "finished", "drained", "timed_out", "suspended", "not_suspended" and "stopped"; "killed" if
    the process left no last entry, "running" if the run still works, and "unknown" if its record is damaged.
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
    """How soon after `heard_at` its next heartbeat was due."""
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
    """The resident memory when it was first recorded."""
    memory_limit_bytes: int | None = None
    """The limit of its container or service; None if none is known."""
    blocked_seconds: float = 0.0
    """For how long its event loop had not answered at `heard_at`."""
    blocked_by: str | None = None
    """What blocked the loop, such as the name of a node."""
    blocked_in: str | None = None
    """The line at which the loop stood, such as "shop.py, line 12, in price"."""
    bad_before: int = 0
    """How many runs in a row failed or were killed shortly before this run. 0 once this one has lasted ten minutes."""
    first_bad: str = ""
    """How the first of those ended, in words that follow "the run"."""
    saved_at: float | None = None
    """When it wrote its newest checkpoint; None if it wrote none."""
    problem_code: str | None = None
    """The `ProblemCode` of why it failed, could not start, or lacks its last checkpoint; else empty or None."""

    @property
    def is_bad(self) -> bool:
        """Whether the run failed or was killed."""
        return self.how in ("failed", "killed")

    def __str__(self) -> str:
        text = self.sentence
        if self.is_bad and self.bad_before:
            text += f"; {self.bad_before + 1:,} runs in a row have ended badly, and the first {self.first_bad}"
        return text

    @property
    def sentence(self) -> str:
        """As `str(end)`, but about this run only."""
        when = "an unknown time" if self.heard_at is None else instant(int(self.heard_at))
        match self.how:
            case "unknown":
                return "ended in an unknown way, because its record is damaged"
            case "running":
                parts = [f"is still {self.state}", f"it was last heard of at {when}", self._blocked_loop_clause()]
            case "killed":
                during = "" if self.state == "running" else f" while it was {self.state}"
                last_seen = f"it was last heard of at {when}"
                if self.silent_seconds:
                    last_seen += f" and ended or froze within {duration(self.silent_seconds)} of that"
                causes = [self._signal_clause(), self._blocked_loop_clause(), self._memory_clause()]
                parts = [f"was killed or crashed{during}", last_seen, *causes, self._unsaved_work_clause()]
            case "refused":
                parts = [f"could not start at {when}: {self.summary}"]
            case "failed":
                item = "" if self.item is None else f"the item was {self.item}"
                summary = self.summary.removeprefix("has failed: ")
                parts = [f"failed at {when}: {summary}", item, self._signal_clause()]
            case _:
                parts = [self.summary, self._signal_clause()]
        return printable("; ".join(filter(None, parts)))

    def without_data(self) -> RunEnd:
        """Return a copy without the item, and with only the type of a node's error, whose text may quote the item."""
        if not (self.node and self.error):
            return replace(self, item=None)
        kind = self.error.partition("(")[0]
        if not kind.isidentifier():  # the text is not of the form "ValueError(…)"
            kind = "an error"
        return replace(self, item=None, error=kind, summary=self.summary.replace(self.error, kind))

    # Each of these returns one clause of `sentence`, or "" if there is nothing to say.

    def _signal_clause(self) -> str:
        return f"it had got {self.signal}" if self.signal else ""

    def _unsaved_work_clause(self) -> str:
        if self.saved_at is None or self.heard_at is None or self.heard_at - self.saved_at < 1:
            return ""
        # From its newest checkpoint to its last heartbeat, plus the time that it may have worked after that.
        unsaved_time = duration(self.heard_at + min(self.silent_seconds, _MAX_UNRECORDED_SECONDS) - self.saved_at)
        return f"up to {unsaved_time} of its work are in no checkpoint"

    def _blocked_loop_clause(self) -> str:
        if not self.blocked_seconds:
            return ""
        place = f" ({self.blocked_in})" if self.blocked_in else ""
        return f"{self.blocked_by or 'something'} had blocked its event loop for {self.blocked_seconds:.0f} s{place}"

    def _memory_clause(self) -> str:
        used = self.memory_bytes
        first = self.first_memory_bytes
        limit = self.memory_limit_bytes
        if used is None:
            return ""
        of_limit = f" of {byte_size(limit)}" if limit else ""
        grown = f", up from {byte_size(first)}" if first and used > _NOTABLE_MEMORY_GROWTH * first else ""
        return f"its process used {byte_size(used)}{of_limit} of memory{grown}"


def as_killed(end: RunEnd) -> RunEnd:
    """Return the end of a process that is gone. If its last word was "running", it was killed."""
    return replace(end, how="killed") if end.how == "running" else end
