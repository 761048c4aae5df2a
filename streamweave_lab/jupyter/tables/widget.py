"""TableWidget: the kernel's side of a live table.

A *view* is one place in a browser page that shows the table; each has its own `Query` (sort order, first row). The base
class, SinkWidget, calls `_answer` in its thread while a view is visible. It also provides:

- `_present_node()`: the node to read; None if it was freed after its run.
- `_origin`: the node's run. `run()` is a weak reference, `remote` is set if the run is in another process, and `copied`
  says that the node is only a copy of those on workers.
- `_keep_alive`: a strong reference to the run, until the last rows are read.

An *answer* is the message for a view. It has the rows as "page" and their "query", whether the run has "ended", its
"trouble" (failure or losses), and a "problem" if the rows could not be read. "released" says that no other rows can be
read any more, and "rest" gives the seconds between updates if they are many.
"""

from __future__ import annotations

from dataclasses import asdict, replace
from html import escape
from typing import Any
from weakref import WeakKeyDictionary

import traitlets

from streamweave_lab.errors import UnreachableError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.tables.live import LONG_PAUSE_SECONDS, PAUSE_PER_READ_SECOND, PageView, SinkWidget
from streamweave_lab.jupyter.tables.table import NodeTable, last_page, static_table, trouble_html
from streamweave_lab.operators.contents.tabular import ATTACH_AGAIN, NodeOrigin
from streamweave_lab.tables_and_charts.rows import Query, read_page

_MIN_PAUSE_SECONDS = 1.0

_RELEASED = "The run has ended and its items were released, so the table can show only these rows."
_GONE = f"The run and its process have ended, so the table can show only these rows. {ATTACH_AGAIN}"

_WIDGETS: WeakKeyDictionary[Any, dict[tuple[str, Query], TableWidget]] = WeakKeyDictionary()
"""The widgets of each active run, by node and query. A cell that runs again gets the same one."""


class TableWidget(SinkWidget, NodeTable):
    """Sends each visible view the rows that it has asked for, whenever they change."""

    _esm = assets.module("sink")
    _css = assets.style("sink")

    about = traitlets.Dict().tag(sync=True)
    """The name and kind of the node, and the query with which a view begins."""
    last = traitlets.Dict().tag(sync=True)
    """The final answer to that first query; empty until the run has ended."""

    def __init__(self, node: Any, origin: NodeOrigin, query: Query) -> None:
        self._query = query
        self._text = f"<table of {node!r}>"
        self._orphan = node if origin.run() is None else None
        """Keeps a node alive that has outlived its run. Without this the table could not even be sorted once."""
        self._slow_answer: dict[str, Any] = {}
        """The newest answer to the first query, if reading it was slow. `picture` then uses it and does not read."""
        self._last_remote_answer: dict[str, Any] = {}
        """The newest answer from a run in another process. It is shown while that process cannot be reached."""
        final_page = None if origin.remote else last_page(node, origin, query)  # None while the run goes on
        final = {"page": final_page, "query": asdict(query), "ended": True, "trouble": origin.trouble.sentences()}
        super().__init__(
            node,
            origin,
            finished=final_page is not None,
            about={"name": node.name, "kind": node.kind, "query": asdict(query)},
            last={} if final_page is None else final,
        )

    def picture(self) -> str:
        """Return the present rows as HTML, for a saved notebook. Can be called from any thread."""
        return self._as_html(self.last or self._slow_answer or self._read(self._query, ended=False))

    def _html(self) -> str:
        """Return the HTML for the cell's output. It has rows only if the run has ended."""
        if not self._origin.ended:
            return static_table(self._name, None, self._query)
        return self._as_html(self.last or self._read(self._query, ended=True))

    def _as_html(self, answer: dict[str, Any]) -> str:
        rows = static_table(self._name, answer["page"], Query(**answer["query"])) if "page" in answer else ""
        return trouble_html(self._origin) + escape(answer.get("problem", "")) + rows

    def _switch_to(self, node: Any) -> None:
        """Switch to the node of a run that has resumed from this one."""
        super()._switch_to(node)
        self._slow_answer = {}
        self.set_trait("last", {})

    def _parse_query(self, asked: Any) -> Query | None:
        """Return the Query that a view has sent; None if it is malformed. "bars" names the column drawn as bars."""
        match asked:
            case {"sort": str() | None as sort, "bars": str() | None as bars, "start": int(start), "descending": down}:
                return replace(self._query, sort=sort, bars=bars, start=max(start, 0), descending=bool(down))
        return None

    def _answer(self, views: dict[str, PageView], ended: bool) -> float:
        """Send each view its rows if they have changed, and return the seconds to pause."""
        began, queries = SYSTEM_CLOCK.now(), {name: view.query for name, view in views.items()}
        answers = {query: self._read(query, ended) for query in set(queries.values())}
        if ended and self._keep_alive is not None:
            self.set_trait("last", answers.get(self._query) or self._read(self._query, ended))
            self._keep_alive = None  # the run may now be freed
        for name, view in views.items():
            if view.sent != answers[queries[name]]:
                view.sent = answers[queries[name]]
                self.send({"view": name, **view.sent})
        return max(_MIN_PAUSE_SECONDS, PAUSE_PER_READ_SECOND * (SYSTEM_CLOCK.now() - began))

    def _read(self, query: Query, ended: bool) -> dict[str, Any]:
        """Return the answer to a query. If the rows cannot be read, it has the last known ones and the reason."""
        began = SYSTEM_CLOCK.now()
        state = {"ended": ended, "trouble": self._origin.trouble.sentences()}
        try:
            node = self._present_node()
            if node is None or self._has_only_an_old_copy():
                return {**self.last, "problem": _RELEASED, "released": True}
            answer = {"page": read_page(node, self._origin, query), "query": asdict(query), **state}
        except Exception as error:  # the store of a cluster may be away, say; the next attempt may succeed
            if self._last_remote_answer and self.last and isinstance(error, UnreachableError):
                return {"problem": _GONE, **self.last, "released": True}
            return {**self._last_remote_answer, "problem": self._explain_read_error(error), **state}
        if self._origin.remote is not None:
            self._last_remote_answer = answer
        pause = PAUSE_PER_READ_SECOND * (SYSTEM_CLOCK.now() - began)
        if query == self._query:
            self._slow_answer = answer if pause > LONG_PAUSE_SECONDS else {}
        if pause > LONG_PAUSE_SECONDS:  # the view tells its user how rarely it is updated
            return answer | {"rest": round(pause)}
        return answer

    def _has_only_an_old_copy(self) -> bool:
        """Return whether the run is gone, and the node is a copy from workers that may be older than `last`."""
        return bool(self.last) and self._origin.copied and self._origin.run() is None and not self._orphan


def widget_for(node: Any, origin: NodeOrigin, query: Query) -> TableWidget:
    """Return the widget of a table: while the run is active, the same one for the same query, unless it was closed."""
    run = origin.run()
    widgets = {} if run is None or origin.ended else _WIDGETS.setdefault(run, {})
    widget = widgets.get((node.name, query))
    if widget is None or not widget._can_be_shown_again:
        widget = widgets[node.name, query] = TableWidget(node, origin, query)
    return widget
