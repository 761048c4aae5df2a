"""The question which line is slow."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, ClassVar

from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.settings import code_without_passwords
from streamweave_lab.showing import show_text
from streamweave_lab.status.profile import Profile, ProfileLine, joined_profile, profile_of

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.profiling.stacks import Spot
    from streamweave_lab.status.document import Status

MOST_SECONDS = 60
_LONGEST = 200
_COMPREHENSIONS = re.compile(r"(\.<locals>)?\.<(listcomp|setcomp|dictcomp|genexpr)>")


@dataclass(frozen=True)
class ProfileQuestion(NodeQuestion[Profile]):
    """Profile a node for some seconds, and return the lines in which it has spent its time."""

    name: ClassVar[str] = "profile"
    answer_type: ClassVar[type[Profile]] = Profile

    seconds: float = 3.0

    def __post_init__(self) -> None:
        if not 0 < self.seconds <= MOST_SECONDS:
            raise ValueError(
                f"a profile cannot take {self.seconds:g} seconds; give more than 0 and at most {MOST_SECONDS}"
            )

    def duration(self) -> float:
        """Return the seconds of the profile."""
        return self.seconds

    async def answer(self, run: Execution) -> Profile:
        """Profile the node. One that cannot work now is answered at once."""
        from streamweave_lab.engine.profiling.session import measure, works_in_processes  # few runs need it

        if run.lifecycle.over:
            return self._nothing("the run has ended; profile it while it runs")
        runner = run.core.by_name[self.node]
        if runner.ended:
            return self._nothing("it has ended; profile it while it runs")
        if run.core.paused:
            return self._nothing("the run is paused; resume it first")
        if works_in_processes(runner):
            return self._nothing(
                'its function runs in other processes, which cannot be seen; profile it with on="threads"'
            )
        found = await measure(run, runner, self.seconds)
        lines = [*_lines(run, found.computing, waits=False), *_lines(run, found.waiting, waits=True)]
        whole = found.seconds or 1.0
        if_empty = (
            f"{self.node} did too little in {found.seconds:.1f} s to be measured: "
            "it had few items or none, or no room for its results."
        )
        return profile_of(self.node, found.seconds, found.busy / whole, min(1, found.on_loop / whole), lines, if_empty)

    def combined(self, parts: Mapping[int, Profile]) -> Profile:
        """Add up the shards' times for each line."""
        return joined_profile(list(parts.values()))

    def without_nodes(self, status: Status) -> Profile:
        """Say that the run has ended."""
        return self._nothing("the run has ended; profile it while it runs")

    def _nothing(self, why: str) -> Profile:
        return Profile(self.node, 0.0, 0.0, 0.0, (), f"{self.node} was not profiled: {why}.")


def _lines(run: Execution, spots: Iterable[tuple[Spot, float, bool]], *, waits: bool) -> Iterator[ProfileLine]:
    from streamweave_lab.engine.profiling.sources import source_of

    @cache
    def shown(text: str) -> str:
        hidden = show_text(run.secrets.hide(text))  # first, because a part of a secret would not be found
        return hidden if len(hidden) <= _LONGEST else f"{hidden[:_LONGEST]}…"

    for (code, number, calls, _), seconds, is_exact in spots:
        name, lines = source_of(code.co_filename) if code else ("", [])
        function = code.co_qualname if code else ""
        text = code_without_passwords(run.secrets.hide(lines[number - 1].strip())) if 0 < number <= len(lines) else ""
        function = _COMPREHENSIONS.sub("", function).rpartition("<locals>.")[2]
        where = shown(name), number, shown(function)
        yield ProfileLine(*where, shown(text), shown(_public(calls)), waits, seconds, is_exact)


def _public(function: str) -> str:
    """Return the name of a library's function without its inner modules: "asyncio.sleep", not "asyncio.tasks.sleep"."""
    module, _, name = function.partition(":")
    package = module.partition(".")[0]
    return f"{package}.{name.rpartition('<locals>.')[2]}" if name else ""
