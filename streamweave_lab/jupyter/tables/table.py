"""Make the table that `run["name"].table()` returns: a live widget, or plain HTML if anywidget is not installed.

`table_of` checks the arguments and chooses between the two. The other functions write the HTML without scripts that is
saved in a cell's output. A `Page` is the rows that are shown at one time, already formatted, and a `Query` says which.
A node's `NodeOrigin` ties it to its run, which may be in another process (`origin.remote`). A `Collect` is a
sink that keeps all its items in a list.
"""

from __future__ import annotations

from html import escape
from typing import Any

from streamweave_lab.errors import NotRunningError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.helpers.extras import if_installed, needing
from streamweave_lab.helpers.showing import how_many, show
from streamweave_lab.jupyter.static_view import BOX
from streamweave_lab.operators.contents.tabular import NodeOrigin
from streamweave_lab.tables_and_charts.rows import MOST_ROWS, Page, Query, TableRow, misfit, read_page

# Inline styles, because a page that does not trust a notebook removes all others.
_TABLE = "border-collapse:collapse;margin:8px 0;color:inherit"
_BAR = "height:12px;background-color:#8a94a0"
_TROUBLE_COLOURS = {"failure": "#d32f2f", "losses": "#f57c00"}


class NodeTable:
    """What a node holds, for a notebook to show. `run["name"].table()` returns it.

    It is a widget, so it can go into an `HBox`. Without the extra `console` it is plain HTML.
    """

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return text that never changes, HTML that has rows once the run has ended, and in a kernel the widget."""
        raise NotImplementedError


class _PlainTable(NodeTable):
    def __init__(self, node: Any, origin: NodeOrigin, query: Query) -> None:
        self._node, self._origin, self._query = node, origin, query

    def __repr__(self) -> str:
        return f"<table of {self._node!r}>"

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        html = static_table(self._node.name, last_page(self._node, self._origin, self._query), self._query)
        trouble = trouble_html(self._origin) if self._origin.ended else ""
        return {"text/plain": repr(self), "text/html": trouble + html}, {}


def last_page(node: Any, origin: NodeOrigin, query: Query) -> Page | None:
    """Return the rows of a node whose run has ended, and None while the run goes on."""
    if not origin.ended:
        return None
    # If the node is a copy from workers, it may be out of date. Then get a new copy from the run.
    run = origin.run() if origin.copied else None
    return read_page(node if run is None else run[node.name], origin, query)


def table_of(node: Any, *, sort: str | None, descending: bool, bars: str | None, rows: int) -> NodeTable:
    """Return the table of a node. Raises: NotRunningError if it is not from a run; ValueError for a bad argument."""
    origin: NodeOrigin | None = node._table_origin
    if origin is None:
        raise NotRunningError(node.name, "table")
    for option, name in (("sort", sort), ("bars", bars)):
        if not isinstance(name, str | None):
            raise ValueError(f"the table of {node!r}: {option} must be the name of a column, not {show(name)}")
    if type(rows) is not int or not 1 <= rows <= MOST_ROWS:
        raise ValueError(f"the table of {node!r}: rows must be a whole number from 1 to {MOST_ROWS}, not {show(rows)}")
    # A node in another process says by `is_history` whether it is a Collect.
    is_collect = facts_of(node).keeps == "all" if origin.remote is None else origin.remote.is_history
    # A Collect only appends, so while it runs its first rows would never change.
    newest_first = sort is None and is_collect and not origin.ended
    query = Query(sort, bool(descending) or newest_first, bars, rows)
    if problem := misfit(node, origin, query):  # `sort` or `bars` names no suitable column
        raise ValueError(f"the table of {node!r}: {problem}")
    with if_installed():
        with needing("the live table", "console", "anywidget", "ipywidgets", "traitlets"):
            from streamweave_lab.jupyter.tables.widget import widget_for
        return widget_for(node, origin, query)
    return _PlainTable(node, origin, query)  # type: ignore[unreachable]  # mypy does not know that the block can be left


def captioned_html(name: str, text: str, more: str = "") -> str:
    """Return the name of a node with some words, and with `more` HTML under them."""
    return f'<div style="{BOX}"><strong>{escape(name)}</strong> {escape(text)}{more}</div>'


def trouble_html(origin: NodeOrigin) -> str:
    """Return a line for the failure of the run and one for the items that it has lost, or nothing if all is well."""
    return "".join(
        f'<div style="{BOX};padding:2px 8px;border-left:3px solid {_TROUBLE_COLOURS[kind]}">{escape(text)}</div>'
        for kind, text in origin.trouble.sentences().items()
    )


def static_table(name: str, page: Page | None, query: Query) -> str:
    """Return a page as HTML without scripts; without a page, a sentence that says why there are no rows."""
    if page is None:
        return captioned_html(
            name, "was still receiving items when this was shown. Run the notebook to see its live table."
        )
    shown = len(page["rows"])
    caption = how_many(page["total"], "row")
    if shown < page["total"]:
        caption = f"{shown} of {caption}"
    if page["note"]:
        caption += f". {page['note']}"
    if not shown:
        return captioned_html(name, caption)
    names = [column["name"] for column in page["columns"]]
    head = _html_row("th", TableRow(id="", place=0, cells=names, exact=[], bar=None), page, query)
    body = "".join(_html_row("td", row, page, query) for row in page["rows"])
    return captioned_html(name, caption, f'<table style="{_TABLE}"><thead>{head}</thead><tbody>{body}</tbody></table>')


def _html_row(tag: str, row: TableRow, page: Page, query: Query) -> str:
    """Return a row as HTML. Its first cell is the row number, or "#" for the headings, whose `place` is 0."""
    cells = [f"<{tag}>{row['place'] or '#'}</{tag}>"]
    for column, text in zip(page["columns"], row["cells"], strict=True):
        cells.append(f'<{tag} style="text-align:{"right" if column["numbers"] else "left"}">{escape(text)}</{tag}>')
        if column["name"] == query.bars:
            begin, length = row["bar"] or (0, 0)  # in percent of 200 pixels
            bar = f'<div style="{_BAR};margin-left:{2 * begin:.0f}px;width:{2 * length:.0f}px"></div>'
            cells.append(f"<td>{bar}</td>")
    return f"<tr>{''.join(cells)}</tr>"
