"""The result of `run.profile(node)`: the lines in which a node has spent its time, and how that prints.

The profiler measures elsewhere, and hands its lines to `profile_of`, which merges equal lines, ranks them and writes a
summary. If the graph runs as several parallel copies (shards), `joined_profile` merges their profiles. Time in which a
line computes is kept apart from time in which it awaits, because only computing holds up the event loop.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from html import escape

from streamweave_lab.helpers.grouping import grouped, totals
from streamweave_lab.helpers.platforms.hosts import styled
from streamweave_lab.helpers.showing import printable

_MAX_LINES = 30
_MIN_SHARE = 0.005
"""A line with a smaller share of the node's time is left out."""
_MAJORITY = 0.5
_LOW_BUSY_SHARE = 0.25
"""A node that is busy for less of the time is not the bottleneck."""
_BAR_WIDTH = 10
"""In characters."""


@dataclass(frozen=True)
class ProfileLine:
    """A line of the user's code, with the time of the libraries that it calls. Line 0 is the time outside such code."""

    file: str
    """The name of a file, or of a notebook's cell, such as "cell [3]"."""
    line: int
    function: str
    text: str
    """Empty if the source cannot be found."""
    calls: str
    """The library's function that took most of the line's time, if that is written in Python."""
    waits: bool
    """Whether this is time in an `await`. A line may be in a profile twice: where it computes, and where it waits."""
    seconds: float
    is_exact: bool = True
    """False if the time may belong to the line before. The profiler sees a slow operator, such as `in`, only later."""
    share: float = 0.0
    """Its part of the node's time, from 0 to 1."""

    @property
    def place(self) -> str:
        """Where the line is, in words."""
        if self.line == 0:
            return "outside your code" if self.is_exact else "outside your code, or at the end of your function"
        return f"{self.file}, line {self.line}{'' if self.is_exact else ' or just before'}, in {self.function}"


@dataclass(frozen=True)
class Profile:
    """Where a node has spent its time. `await run.profile("slow")` returns one."""

    node: str
    seconds: float
    """For how long the node was profiled."""
    busy: float
    """The share of these seconds in which it worked or awaited; the mean over concurrent calls and shards."""
    async_load: float
    """The share of the event loop's time that its async functions took for computing."""
    lines: tuple[ProfileLine, ...]
    """The largest first. Those below half a percent are left out."""
    summary: str
    """The result in a few sentences, or why there are no lines."""

    def __str__(self) -> str:
        texts = [self.summary]
        for heading, lines in self._sections():
            texts += ["", heading]
            for line in lines:
                bar = ("█" * round(_BAR_WIDTH * line.share)).ljust(_BAR_WIDTH)
                texts.append(f"{_percent(line.share):>6} {bar} {_place_and_call(line)}")
                if line.text:
                    indent = " " * (_BAR_WIDTH + 10)  # two further than the place above
                    texts.append(indent + line.text)
        return printable("\n".join(texts))

    __repr__ = __str__

    @styled
    def _repr_html_(self) -> str:
        left = 'style="text-align:left"'
        rows = ""
        for heading, lines in self._sections():
            rows += f'<tr><th colspan="3" {left}>{heading}</th></tr>'
            for line in lines:
                bar = f'<div style="background:currentColor;opacity:.6;height:8px;width:{line.share * 80:.0f}px"></div>'
                code = f"<code>{escape(line.text)}</code><br>" if line.text else ""
                place = escape(_place_and_call(line))
                rows += (
                    f'<tr><td style="white-space:nowrap">{_percent(line.share)}</td><td>{bar}</td>'
                    f"<td {left}>{code}<small>{place}</small></td></tr>"
                )
        # Without these classes a notebook would take the text between two dollar signs for a formula.
        return f'<div class="tex2jax_ignore mathjax_ignore"><p>{escape(self.summary)}</p><table>{rows}</table></div>'

    def _sections(self) -> list[tuple[str, list[ProfileLine]]]:
        """Return the lines under their headings. The section of the largest line comes first."""
        sections = grouped(("Awaits" if line.waits else "Computes or blocks", line) for line in self.lines)
        return list(sections.items())


def profile_of(
    node: str,
    seconds: float,
    busy: float,
    async_load: float,
    measured: Iterable[ProfileLine],
    if_empty: str,
    shards: int = 1,
) -> Profile:
    """Return the profile of the `measured` lines, among which one line may occur several times.

    `if_empty` is the summary if no line is left. `shards` is how many shards were measured. The other arguments are
    the fields of `Profile`.
    """
    measurements: defaultdict[object, list[ProfileLine]] = defaultdict(list)
    for line in measured:
        # Line 0, the time outside the user's code, gets one entry for each library function.
        library_call = line.calls if line.line == 0 else ""
        measurements[line.file, line.line, line.text, line.waits, library_call].append(line)
    joined = sorted(map(_merge_line, measurements.values()), key=lambda line: -line.seconds)
    total_seconds = sum(line.seconds for line in joined)
    with_shares = [replace(line, share=line.seconds / total_seconds) for line in joined if line.seconds]
    # A line that holds the event loop matters even if hundreds of waiting calls make its share small.
    notable_seconds = seconds / 20
    lines = [
        each for each in with_shares if each.share >= _MIN_SHARE or (not each.waits and each.seconds > notable_seconds)
    ]
    summary = _summary(node, seconds, busy, async_load, lines, shards) if lines else if_empty
    return Profile(node, seconds, busy, async_load, tuple(lines[:_MAX_LINES]), summary)


def joined_profile(parts: Sequence[Profile]) -> Profile:
    """Return one profile for those of a node's shards."""
    first = parts[0]
    lines = [line for part in parts for line in part.lines]
    seconds = max(part.seconds for part in parts)
    busy = sum(part.busy for part in parts) / len(parts)
    async_load = max(part.async_load for part in parts)
    return profile_of(first.node, seconds, busy, async_load, lines, if_empty=first.summary, shards=len(parts))


def _merge_line(measurements: list[ProfileLine]) -> ProfileLine:
    """Merge the measurements of one line, and name the library function that took most of its time."""
    seconds_by_call = totals((line.calls, line.seconds) for line in measurements)
    largest = max(measurements, key=lambda line: line.seconds)
    seconds = sum(seconds_by_call.values())
    exact_seconds = sum(line.seconds for line in measurements if line.is_exact)
    calls = max(seconds_by_call, key=seconds_by_call.__getitem__)
    return replace(largest, seconds=seconds, calls=calls, is_exact=exact_seconds >= _MAJORITY * seconds)


def _summary(node: str, seconds: float, busy: float, async_load: float, lines: list[ProfileLine], shards: int) -> str:
    """Return the sentences above the table. `lines` has the largest first."""
    mean = f", as a mean of {shards} shards" if shards > 1 else ""
    texts = [f"{node} was busy for {_percent(busy)} of {seconds:.1f} s{mean}."]
    user_lines = [line for line in lines if line.line != 0]
    computing = [line for line in user_lines if not line.waits]
    if not user_lines:
        texts.append("None of your lines took notable time: the work is in the node itself, a library, or the engine.")
    elif computing and async_load >= _MAJORITY and lines[0].waits:
        # The largest line awaits, but probably only because other calls keep the event loop busy.
        texts.append(
            f"It computes for {_percent(async_load)} of the event loop's time, most of all at {computing[0].place}."
        )
    elif (outside := sum(line.share for line in lines if line.line == 0)) > _MAJORITY:
        texts.append(f"{_percent(outside)} of that is outside your code: in the node itself, a library, or the engine.")
    else:
        top = user_lines[0]
        texts.append(f"It {'waits' if top.waits else 'spends'} {_percent(top.share)} of that at {top.place}.")
    # Shards may share one processor, so their busy times are added up.
    if shards * busy < _LOW_BUSY_SHARE and async_load < _MAJORITY:
        texts.append("It has time to spare, so look for the bottleneck elsewhere.")
    return " ".join(texts)


def _place_and_call(line: ProfileLine) -> str:
    return f"{line.place} → {line.calls}" if line.calls else line.place


def _percent(share: float) -> str:
    return "<1 %" if share < _MIN_SHARE else f"{100 * share:.0f} %"
