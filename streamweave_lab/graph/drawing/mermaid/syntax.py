"""The syntax of Mermaid flowcharts: divide a text into statements, and a statement into boxes and links.

The statement `a[Orders] -->|late| b` gives `Named("a", "Orders")`, `Named("b", None)` and
`MermaidArrow("a", "b", "late")`. The caller decides what these mean for a graph. Text that is removed is replaced by
its line ends, so that errors can name the right line.

The patterns use possessive repeats (`*+`, `++`) and atomic groups (`(?>…)`), so that bad input cannot make them
backtrack for long.
"""

from __future__ import annotations

import re
from collections.abc import Generator, Iterator
from dataclasses import dataclass
from itertools import product

from streamweave_lab.errors import GraphError

# --- The statements of a text ---

# A block of Mermaid in a Markdown page.
_FENCED = re.compile(r"^ *(?:```+|~~~+) *\{?mermaid\b.*\n(?P<inside>(?s:.*?))(?:^ *(?:```|~~~)|\Z)", re.MULTILINE)
# Settings between two lines of ---, before the flowchart.
_FRONT_MATTER = re.compile(r"\s*+---[ \t]*\n(?:.*\n)*?[ \t]*---[ \t]*(?=\n)")
# The line `title: orders` in those settings.
_TITLE = re.compile(r"""^[ \t]*title:[ \t]*["']?([A-Za-z0-9_.-]+)["']?[ \t]*$""", re.MULTILINE)
# One statement or comment. Repeats with a lookahead are atomic groups here: before Python 3.11.5, a possessive repeat
# loses its place if a lookahead in it fails.
_STATEMENT = re.compile(
    r"""
    (?P<ignored> %%\{ (?>(?:[^%]|%(?!%))*) (?<=\})%% | accDescr\s*\{[^{}]*+\} | acc(?:Title|Descr)[ \t]*:.* )
    | %%.*                                          # a comment; `ignored` has directives and texts for screen readers
    | (?:style|classDef|linkStyle)[ ][^;\n]*        # a style
    | (?=\S) (?>(?:                                 # any other statement is a row of these:
        "[^"]*+"                                    # a label may have line ends, semicolons and percent signs
        | \[ (?:"[^"]*+"|[^"\[\]])*+ \]
        | \( (?:"[^"]*+"|[^"()])*+ \)
        | \{ (?:"[^"]*+"|[^"{}])*+ \}
        | \| (?:"[^"]*+"|[^"|\n])*+ \|
        | \#\w++;                                    # an entity, whose semicolon does not end the statement
        | (?:-->|==>|\.->)\s*+ | \s++(?=--|==|-\.)    # a line may end before or after an arrow
        | [ \t]++
        | (?!%%)[^;\n]
    )+)
    """,
    re.VERBOSE,
)


def flowchart_in(text: str) -> tuple[str, str | None]:
    """Return the flowchart of a text or Markdown page, at its own line numbers, and its title if that is one word."""
    text = re.sub(r"\r\n?", "\n", text.removeprefix("\ufeff"))
    if fenced := _FENCED.search(text):
        if second := _FENCED.search(text, fenced.end()):
            line = text.count("\n", 0, second.start()) + 1
            raise GraphError(f"line {line}: a second diagram begins here; pass only the one that draws the graph")
        text = "\n" * text.count("\n", 0, fenced.start("inside")) + fenced["inside"]
    front = _FRONT_MATTER.match(text)
    if not front:
        return text, None
    title = _TITLE.search(front[0])
    flowchart = "\n" * front[0].count("\n") + text[front.end() :]
    return flowchart, title[1] if title else None


def statements(text: str) -> Iterator[tuple[int, str]]:
    """Yield each statement and comment with the number of the line in which it begins."""
    line_number = 1
    previous_start = 0
    for found in _STATEMENT.finditer(text):
        line_number += text.count("\n", previous_start, found.start())
        previous_start = found.start()
        if not found["ignored"]:
            yield line_number, found[0].strip()


# --- One statement. Above each pattern stands an example of what it matches. ---

# orders
_ID = re.compile(r"\s*(?P<id>[\w.]+(?:-\w[\w.]*)*)")
# [text], (text), {text}, [(text)], >text] and the other shapes; the text may be in quotes
_BOX = re.compile(r"""\s*(?:[\[({]++[/\\]?|>)\s*+(?:"(?P<quoted>[^"]*)"\s*|(?P<bare>[^"\[\](){}]*?))[/\\]?[\])}]+""")
# :::warning
_CLASS = re.compile(r":::[\w-]+")
# @{ shape: cyl, label: "text" }
_PROPERTIES = re.compile(r"""@\{(?:"[^"]*+"|[^"}])*+\}""")
# the label: "text" in such properties
_LABEL_PROPERTY = re.compile(r"""\blabel:\s*(?:"(?P<quoted>[^"]*)"|(?P<bare>[^,}\n]*))""")
# the e1@ in: a e1@--> b
_LINK_ID = re.compile(r"\s+(\w+)@")
# ~~~
_INVISIBLE = re.compile(r"\s*~{3,}(?:\s*\|[^|]*\|)?")
# the & in: a & b --> c
_AND = re.compile(r"\s*&")
# -->, ==> and -.->; also ---, <--> and --x, which are refused later
_LINK = re.compile(r"""\s*(?P<back><|[ox](?=-))?(?:-{2,}|={2,}|-\.+-)(?P<head>[>ox]?)""")
# |text| after an arrow
_LABEL = re.compile(r"""\s*\|\s*(?:"(?P<quoted>[^"]*)"|(?P<bare>[^|]*?))\s*\|""")
# -- text -->, == text ==> and -. text .->
_LINK_WITH_TEXT = re.compile(
    r"""\s*(?:--(?![->ox])|==(?![=>ox])|-\.(?![-.]))\s*+"""
    r"""(?:"(?P<quoted>[^"]*)"\s*|(?P<bare>\S.*?))(?:-{2,}|={2,}|\.+-)(?P<head>>?)"""
)


@dataclass(frozen=True)
class Named:
    """A mention of a node in a statement, with the label of its box if it has one there."""

    id: str
    label: str | None


@dataclass(frozen=True)
class MermaidArrow:
    """An arrow from one node to another, with its label if it has one."""

    source: str
    target: str
    label: str | None
    id: str | None = None
    """The name by which later statements can style it."""


def read_statement(text: str) -> Iterator[Named | MermaidArrow]:
    """Yield the nodes and links of a statement in order. Raises: GraphError for the part that cannot be read."""
    sources, position = yield from _read_boxes(text, 0)
    while position < len(text):
        if invisible := _INVISIBLE.match(text, position):  # such a link only arranges the drawing
            sources, position = yield from _read_boxes(text, invisible.end())
            continue
        link_id = None
        if id_match := _LINK_ID.match(text, position):
            link_id, position = id_match[1], id_match.end()
        label, position = _read_arrow(text, position)
        targets, position = yield from _read_boxes(text, position)
        for source, target in product(sources, targets):
            yield MermaidArrow(source, target, label, link_id)
        sources = targets


def _read_boxes(text: str, position: int) -> Generator[Named, None, tuple[list[str], int]]:
    """Yield nodes that are joined by `&`. Return their names, and where the text continues."""
    ids = []
    while True:
        found = _ID.match(text, position)
        if not found:
            raise GraphError(f"cannot read {text[position:].strip() or 'the end of the line'!r}; expected a node")
        ids.append(found["id"])
        position = found.end()
        if label := _BOX.match(text, position):
            position = label.end()
        if style_class := _CLASS.match(text, position):
            position = style_class.end()
        if properties := _PROPERTIES.match(text, position):
            position = properties.end()
            label = _LABEL_PROPERTY.search(properties[0]) or label
        yield Named(found["id"], _label_text(label) if label else None)
        more = _AND.match(text, position)
        if not more:
            return ids, position
        position = more.end()


def _read_arrow(text: str, position: int) -> tuple[str | None, int]:
    """Return the label of an arrow, and where the text continues."""
    if found := _LINK_WITH_TEXT.match(text, position):
        if not found["head"]:
            raise _undirected_error(found[0])
        return _label_text(found), found.end()
    link = _LINK.match(text, position)
    if not link:
        raise GraphError(f"cannot read {text[position:].strip()!r}; expected an arrow, such as -->|out->in|")
    if link["back"] or link["head"] != ">":
        raise _undirected_error(link[0])
    found = _LABEL.match(text, link.end())
    if not found:
        return None, link.end()
    return _label_text(found) or None, found.end()


def _undirected_error(link: str) -> GraphError:
    return GraphError(f"{link.strip()!r} does not lead from one node to another; draw an edge with -->")


def _label_text(found: re.Match[str]) -> str:
    """Return a label without its quotes."""
    text = found["quoted"] if found["quoted"] is not None else found["bare"]
    return text.strip().strip("`")
