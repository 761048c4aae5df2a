"""The question behind `run.profile(node)` and GET /profile, for the lines in which a node spends its time.

`engine/profiling/` does the measuring. This module decides whether the node can be profiled now, and turns the result
into a `Profile` of plain texts, from which secrets and passwords are removed.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, ClassVar

from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.settings import code_without_passwords
from streamweave_lab.helpers.showing import show_text
from streamweave_lab.status.profile import Profile, ProfileLine, joined_profile, profile_of

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.profiling.stacks import SpotTime
    from streamweave_lab.status.document import Status

MAX_SECONDS = 60
_MAX_CHARACTERS = 200
"""Each text in a profile is cut to this length."""
_COMPREHENSIONS = re.compile(r"(\.<locals>)?\.<(listcomp|setcomp|dictcomp|genexpr)>")
"""The part of a qualified name that a comprehension adds. Its time is shown under the function around it."""


@dataclass(frozen=True)
class ProfileQuestion(NodeQuestion[Profile]):
    """Profile a node for some seconds, and return the lines in which it has spent its time."""

    name: ClassVar[str] = "profile"
    answer_type: ClassVar[type[Profile]] = Profile

    seconds: float = 3.0

    def __post_init__(self) -> None:
        if not 0 < self.seconds <= MAX_SECONDS:
            raise ValueError(
                f"a profile cannot take {self.seconds:g} seconds; give more than 0 and at most {MAX_SECONDS}"
            )

    def duration(self) -> float:
        """Return how long the answer takes, so that the caller waits long enough."""
        return self.seconds

    async def answer(self, run: Execution) -> Profile:
        """Profile the node. One that cannot work now is answered at once."""
        # Few runs need the profiler, so it is imported only now.
        from streamweave_lab.engine.profiling.session import measure, works_in_processes

        if run.lifecycle.over:
            return self._empty_profile("the run has ended; profile it while it runs")
        runner = run.core.by_name[self.node]
        if runner.ended:
            return self._empty_profile("it has ended; profile it while it runs")
        if run.core.paused:
            return self._empty_profile("the run is paused; resume it first")
        if works_in_processes(runner):
            return self._empty_profile(
                'its function runs in other processes, which cannot be seen; profile it with on="threads"'
            )
        measured = await measure(run, runner, self.seconds)
        lines = [
            *_profile_lines(run, measured.computing, waits=False),
            *_profile_lines(run, measured.waiting, waits=True),
        ]
        divisor = measured.seconds or 1.0
        busy_share = measured.busy / divisor
        loop_share = min(1, measured.on_loop / divisor)  # the time in which the node computed on the event loop
        summary_if_empty = (
            f"{self.node} did too little in {measured.seconds:.1f} s to be measured: "
            "it had few items or none, or no room for its results."
        )
        return profile_of(self.node, measured.seconds, busy_share, loop_share, lines, summary_if_empty)

    def combined(self, parts: Mapping[int, Profile]) -> Profile:
        """Add up each line's times over the shards, the copies of the graph that run on workers."""
        return joined_profile(list(parts.values()))

    def without_nodes(self, status: Status) -> Profile:
        """Answer for an ended run, of which only the Status is left."""
        return self._empty_profile("the run has ended; profile it while it runs")

    def _empty_profile(self, why: str) -> Profile:
        return Profile(self.node, 0.0, 0.0, 0.0, (), f"{self.node} was not profiled: {why}.")


def _profile_lines(run: Execution, times: Iterable[SpotTime], *, waits: bool) -> Iterator[ProfileLine]:
    """Yield each measured line with its file, function and source text, as far as these may be shown."""
    from streamweave_lab.engine.profiling.sources import source_of

    @cache
    def safe_text(text: str) -> str:
        masked = show_text(run.secrets.hide(text))  # before cutting, because a part of a secret would not be found
        return masked if len(masked) <= _MAX_CHARACTERS else f"{masked[:_MAX_CHARACTERS]}…"

    for spot, seconds, is_exact in times:
        file_name = function = source_line = ""  # they stay empty for the time outside the user's code
        if spot.code is not None:
            file_name, source_lines = source_of(spot.code.co_filename)
            function = _COMPREHENSIONS.sub("", spot.code.co_qualname).rpartition("<locals>.")[2]
            if 0 < spot.line <= len(source_lines):
                source_line = code_without_passwords(run.secrets.hide(source_lines[spot.line - 1].strip()))
        yield ProfileLine(
            file=safe_text(file_name),
            line=spot.line,
            function=safe_text(function),
            text=safe_text(source_line),
            calls=safe_text(_public_name(spot.calls)),  # the library function that the line was calling
            waits=waits,
            seconds=seconds,
            is_exact=is_exact,
        )


def _public_name(function: str) -> str:
    """Return the name of a library's function without inner modules: "asyncio.sleep" for "asyncio.tasks:sleep"."""
    module, _, name = function.partition(":")
    package = module.partition(".")[0]
    return f"{package}.{name.rpartition('<locals>.')[2]}" if name else ""
