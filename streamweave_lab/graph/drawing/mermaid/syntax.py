"""The syntax of Mermaid flowcharts: divide a text into statements, and a statement into nodes and links."""

from __future__ import annotations

import re
from collections.abc import Generator, Iterator
from dataclasses import dataclass

from streamweave_lab.errors import GraphError

# --- The statements of a text ---

_FENCED = re.compile(r"^ *(?:```+|~~~+) *\{?mermaid\b.*\n(?P<inside>(?s:.*?))(?:^ *(?:```|~~~)|\Z)", re.MULTILINE)
_FRONT_MATTER = re.compile(r"\s*+---[ \t]*\n(?:.*\n)*?[ \t]*---[ \t]*(?=\n)")
_TITLE = re.compile(r"""^[ \t]*title:[ \t]*["']?([A-Za-z0-9_.-]+)["']?[ \t]*$""", re.MULTILINE)
# Before Python 3.11.5, a possessive repeat loses its place if a lookahead in it fails. An atomic group does not.
_STATEMENT = re.compile(
    r"""
    (?P<ignored> %%\{ (?>(?:[^%]|%(?!%))*) (?<=\})%% | accDescr\s*\{[^{}]*+\} | acc(?:Title|Descr)[ \t]*:.* )
    | %%.*
    | (?:style|classDef|linkStyle)[ ][^;\n]*
    | (?=\S) (?>(?:
        "[^"]*+"                                    # a label may have line ends, semicolons and percent signs
        | \[ (?:"[^"]*+"|[^"\[\]])*+ \]
        | \( (?:"[^"]*+"|[^"()])*+ \)
        | \{ (?:"[^"]*+"|[^"{}])*+ \}
        | \| (?:"[^"]*+"|[^"|\n])*+ \|
        | \#\w++;
        | (?:-->|==>|\.->)\s*+ | \s++(?=--|==|-\.)    # a line may end before or after an arrow
        | [ \t]++
        | (?!%%)[^;\n]
    )+)
    """,
    re.VERBOSE,
)


def flowchart_in(text: str) -> tuple[str, str | None]:
    """Return the flowchart of a text or of a Markdown page, in the same lines, and its title if that is a name."""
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
    return "\n" * front[0].count("\n") + text[front.end() :], title[1] if title else None


def statements(text: str) -> Iterator[tuple[int, str]]:
    """Yield each statement and comment with the number of the line in which it begins."""
    number, at = 1, 0
    for found in _STATEMENT.finditer(text):
        number, at = number + text.count("\n", at, found.start()), found.start()
        if not found["ignored"]:
            yield number, found[0].strip()


# --- One statement ---

_ID = re.compile(r"\s*(?P<id>[\w.]+(?:-\w[\w.]*)*)")
_BOX = re.compile(r"""\s*(?:[\[({]++[/\\]?|>)\s*+(?:"(?P<quoted>[^"]*)"\s*|(?P<bare>[^"\[\](){}]*?))[/\\]?[\])}]+""")
_CLASS = re.compile(r":::[\w-]+")
_PROPERTIES = re.compile(r"""@\{(?:"[^"]*+"|[^"}])*+\}""")
_LABEL_PROPERTY = re.compile(r"""\blabel:\s*(?:"(?P<quoted>[^"]*)"|(?P<bare>[^,}\n]*))""")
_LINK_ID = re.compile(r"\s+(\w+)@")
_INVISIBLE = re.compile(r"\s*~{3,}(?:\s*\|[^|]*\|)?")
_AND = re.compile(r"\s*&")
_LINK = re.compile(r"""\s*(?P<back><|[ox](?=-))?(?:-{2,}|={2,}|-\.+-)(?P<head>[>ox]?)""")
_LABEL = re.compile(r"""\s*\|\s*(?:"(?P<quoted>[^"]*)"|(?P<bare>[^|]*?))\s*\|""")
_WRITTEN_IN = re.compile(
    r"""\s*(?:--(?![->ox])|==(?![=>ox])|-\.(?![-.]))\s*+"""
    r"""(?:"(?P<quoted>[^"]*)"\s*|(?P<bare>\S.*?))(?:-{2,}|={2,}|\.+-)(?P<head>>?)"""
)


@dataclass(frozen=True)
class Named:
    """A node in a line, with the label of its box if it has one there."""

    id: str
    label: str | None


@dataclass(frozen=True)
class Link:
    """An arrow from one node to another, with its label if it has one."""

    source: str
    target: str
    label: str | None
    id: str | None = None
    """The name by which later statements can style it."""


def read_statement(text: str) -> Iterator[Named | Link]:
    """Yield the nodes and links of a statement in order. Raises: GraphError for the part that cannot be read."""
    befores, at = yield from _group(text, 0)
    while at < len(text):
        if invisible := _INVISIBLE.match(text, at):  # such a link only arranges the drawing
            befores, at = yield from _group(text, invisible.end())
            continue
        named = _LINK_ID.match(text, at)
        label, at = _arrow(text, named.end() if named else at)
        afters, at = yield from _group(text, at)
        for source in befores:
            for target in afters:
                yield Link(source, target, label, named[1] if named else None)
        befores = afters


def _group(text: str, at: int) -> Generator[Named, None, tuple[list[str], int]]:
    """Yield nodes that are joined by `&`. Return their names, and where the text continues."""
    ids = []
    while True:
        found = _ID.match(text, at)
        if not found:
            raise GraphError(f"cannot read {text[at:].strip() or 'the end of the line'!r}; expected a node")
        at, box = found.end(), _BOX.match(text, found.end())
        ids.append(found["id"])
        at = box.end() if box else at
        at = named.end() if (named := _CLASS.match(text, at)) else at
        if properties := _PROPERTIES.match(text, at):
            at, box = properties.end(), _LABEL_PROPERTY.search(properties[0]) or box
        yield Named(found["id"], _text(box) if box else None)
        more = _AND.match(text, at)
        if not more:
            return ids, at
        at = more.end()


def _arrow(text: str, at: int) -> tuple[str | None, int]:
    """Return the label of an arrow, and where the text continues."""
    if found := _WRITTEN_IN.match(text, at):
        if not found["head"]:
            raise _undirected(found[0])
        return _text(found), found.end()
    link = _LINK.match(text, at)
    if not link:
        raise GraphError(f"cannot read {text[at:].strip()!r}; expected an arrow, such as -->|out->in|")
    if link["back"] or link["head"] != ">":
        raise _undirected(link[0])
    found = _LABEL.match(text, link.end())
    return (_text(found) or None, found.end()) if found else (None, link.end())


def _undirected(link: str) -> GraphError:
    return GraphError(f"{link.strip()!r} does not lead from one node to another; draw an edge with -->")


def _text(found: re.Match[str]) -> str:
    """Return a label without its quotes."""
    text = found["quoted"] if found["quoted"] is not None else found["bare"]
    return text.strip().strip("`")
