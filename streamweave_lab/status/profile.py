"""A profile: the lines in which a node has spent its time, and how that reads in a terminal and a notebook."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from html import escape

from streamweave_lab.showing import printable

_MOST_LINES = 30
_LEAST_SHARE = 0.005
_MOSTLY, _LITTLE = 0.5, 0.25
_BAR = 10
_HEADINGS = {False: "Computes or blocks", True: "Awaits"}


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
    """False if the time may be that of an operator, such as `in`, on a line that ran just before."""
    share: float = 0.0
    """Its part of the node's time, from 0 to 1."""

    @property
    def place(self) -> str:
        """Where the line is, in words."""
        if not self.line:
            return "outside your code" if self.is_exact else "outside your code, or at the end of your function"
        return f"{self.file}, line {self.line}{'' if self.is_exact else ' or just before'}, in {self.function}"


@dataclass(frozen=True)
class Profile:
    """Where a node has spent its time. `await run.profile("slow")` returns one."""

    node: str
    seconds: float
    """For how long the node was profiled."""
    busy: float
    """The share of these seconds in which it worked or awaited; with several slots or shards, their mean."""
    async_load: float
    """The share of the event loop's time that its async functions took for computing."""
    lines: tuple[ProfileLine, ...]
    """The largest first. Those below half a percent are left out."""
    summary: str
    """The result in a few sentences, or why there are no lines."""

    def __str__(self) -> str:
        said = [self.summary]
        for heading, lines in self._sections():
            said += ["", heading]
            for line in lines:
                bar = ("█" * round(_BAR * line.share)).ljust(_BAR)
                said.append(f"{_percent(line.share):>6} {bar} {line.place}{line.calls and f' → {line.calls}'}")
                said += [f"{'':{_BAR + 10}}{line.text}"] if line.text else []
        return printable("\n".join(said))

    __repr__ = __str__

    def _repr_html_(self) -> str:
        left, rows = 'style="text-align:left"', ""
        for heading, lines in self._sections():
            rows += f'<tr><th colspan="3" {left}>{heading}</th></tr>'
            for line in lines:
                bar = f'<div style="background:currentColor;opacity:.6;height:8px;width:{line.share * 80:.0f}px"></div>'
                code = line.text and f"<code>{escape(line.text)}</code><br>"
                place = escape(line.place + (line.calls and f" → {line.calls}"))
                rows += (
                    f'<tr><td style="white-space:nowrap">{_percent(line.share)}</td><td>{bar}</td>'
                    f"<td {left}>{code}<small>{place}</small></td></tr>"
                )
        # Without these classes a notebook would take the text between two dollar signs for a formula.
        return f'<div class="tex2jax_ignore mathjax_ignore"><p>{escape(self.summary)}</p><table>{rows}</table></div>'

    def _sections(self) -> list[tuple[str, list[ProfileLine]]]:
        kinds = dict.fromkeys(line.waits for line in self.lines)
        return [(_HEADINGS[waits], [line for line in self.lines if line.waits == waits]) for waits in kinds]


def profile_of(
    node: str,
    seconds: float,
    busy: float,
    async_load: float,
    measured: Iterable[ProfileLine],
    if_empty: str,
    shards: int = 1,
) -> Profile:
    """Return the profile of these lines, of which several may be the same. `if_empty` says why there may be none."""
    same: defaultdict[object, list[ProfileLine]] = defaultdict(list)
    for line in measured:
        same[line.file, line.line, line.text, line.waits, "" if line.line else line.calls].append(line)
    joined = sorted(map(_joined, same.values()), key=lambda line: -line.seconds)
    whole = sum(line.seconds for line in joined)
    shared = [replace(line, share=line.seconds / whole) for line in joined if line.seconds]
    # A line that holds the event loop matters even if hundreds of waiting calls make its share small.
    lines = [each for each in shared if each.share >= _LEAST_SHARE or (not each.waits and each.seconds > seconds / 20)]
    summary = _summary(node, seconds, busy, async_load, lines, shards) if lines else if_empty
    return Profile(node, seconds, busy, async_load, tuple(lines[:_MOST_LINES]), summary)


def joined_profile(parts: Sequence[Profile]) -> Profile:
    """Return one profile for those of a node's shards."""
    first, lines = parts[0], [line for part in parts for line in part.lines]
    seconds, busy = max(part.seconds for part in parts), sum(part.busy for part in parts) / len(parts)
    async_load = max(part.async_load for part in parts)
    return profile_of(first.node, seconds, busy, async_load, lines, first.summary, len(parts))


def _joined(same: list[ProfileLine]) -> ProfileLine:
    by_call: defaultdict[str, float] = defaultdict(float)
    for line in same:
        by_call[line.calls] += line.seconds
    largest = max(same, key=lambda line: line.seconds)
    seconds, exact = sum(by_call.values()), sum(line.seconds for line in same if line.is_exact)
    calls = max(by_call, key=by_call.__getitem__)
    return replace(largest, seconds=seconds, calls=calls, is_exact=exact >= _MOSTLY * seconds)


def _summary(node: str, seconds: float, busy: float, async_load: float, lines: list[ProfileLine], shards: int) -> str:
    mean = f", as a mean of {shards} shards" if shards > 1 else ""
    said = [f"{node} was busy for {_percent(busy)} of {seconds:.1f} s{mean}."]
    own, computing = [line for line in lines if line.line], [line for line in lines if line.line and not line.waits]
    if not own:
        said.append("None of your lines took notable time: the work is in the node itself, a library, or the engine.")
    elif computing and async_load >= _MOSTLY and lines[0].waits:
        said.append(
            f"It computes for {_percent(async_load)} of the event loop's time, most of all at {computing[0].place}."
        )
    elif (outside := sum(line.share for line in lines if not line.line)) > _MOSTLY:
        said.append(f"{_percent(outside)} of that is outside your code: in the node itself, a library, or the engine.")
    else:
        said.append(f"It {'waits' if own[0].waits else 'spends'} {_percent(own[0].share)} of that at {own[0].place}.")
    if shards * busy < _LITTLE and async_load < _MOSTLY:  # shards may share one processor
        said.append("It has time to spare, so look for the bottleneck elsewhere.")
    return " ".join(said)


def _percent(share: float) -> str:
    return "<1 %" if share < _LEAST_SHARE else f"{100 * share:.0f} %"
