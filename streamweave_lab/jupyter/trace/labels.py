"""The texts of a trace's steps, and the short labels of its marks.

A label is cut from the text that the TraceRecording allows, and never made from the item, so it obeys `redact` too.
"""

from __future__ import annotations

import re
from operator import is_
from typing import Any

from streamweave_lab.engine.tracing.steps import TraceRecording, WindowSpan
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.showing import cut_to, instant

_LONGEST = 28
_PARTS = re.compile(
    r"""
      (?:(?:start|end)=|'(?:start|end)':\ )[^,]*,? | key=None, | \d{4}-\d\d-\d\d\ [\d:.+-]+,?  # the axes show these
    | '\w++':\  | \b\w++[(=]  # the name of a field or a class
    | (?P<quote>['"])(?P<text>.*?)(?P=quote)
    | (?P<number>\d++\.\d{7,})
    | (?P<between_rows>[)}],\ (?=\w+\(|\{))
    | [{}()]
    """,
    re.VERBOSE,
)
_DAY_AND_UNIT = re.compile(r"^\d{4}-\S+ |(:00)? UTC$| s$")


def label_of(text: str, span: WindowSpan | None = None) -> str:
    """Return only the values in the text of an item, after the bounds of a window if one is given."""
    label = " ".join(_PARTS.sub(_kept, text).split()).rstrip(",") or text
    label = cut_to(label, _LONGEST)
    if span is None:
        return label
    start, end = (_DAY_AND_UNIT.sub("", instant(bound)) for bound in span[:2])
    return f"{start} to {end}: {label}"


def _kept(part: re.Match[str]) -> str:
    if part.lastgroup == "number":
        return f"{float(part[0]):.6g}"
    return " + " if part.lastgroup == "between_rows" else part["text"] or ""


def texts_of_steps(recording: TraceRecording) -> list[str]:
    """Return the text of each step. Writing one is slow, so a row that a node has only passed on keeps its text."""
    texts: list[str] = []
    may_keep = recording.texts.redact is show_item  # else the text depends on the port
    for step in recording.steps:
        if not (step.port or step.n):
            texts.append("")
        elif may_keep and step.parents and step.parents[0].port and _is_same(step.item, step.parents[0].item):
            texts.append(texts[step.parents[0].index])
        else:
            texts.append(recording.shown(step))
    return texts


def _is_same(one: Any, other: Any) -> bool:
    if type(one) is type(other) is dict and len(one) == len(other):
        return all(map(is_, (*one, *one.values()), (*other, *other.values())))
    return one is other
