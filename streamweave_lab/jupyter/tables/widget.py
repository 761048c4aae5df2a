"""The widget of a live table."""

from __future__ import annotations

from dataclasses import asdict, replace
from html import escape
from typing import Any
from weakref import WeakKeyDictionary

import traitlets

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import UnreachableError
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.tables.live import LONG_REST, REST_PER_SECOND, SinkWidget, View
from streamweave_lab.jupyter.tables.table import Table, last_page, static_table, trouble_html
from streamweave_lab.operators.values.tabular import ATTACH_AGAIN, Origin
from streamweave_lab.tables.rows import Query, read_page

_SHORTEST_REST = 1.0

_RELEASED = "The run has ended and its items were released, so the table can show only these rows."
_GONE = f"The run and its process have ended, so the table can show only these rows. {ATTACH_AGAIN}"

_WIDGETS: WeakKeyDictionary[Any, dict[tuple[str, Query], TableWidget]] = WeakKeyDictionary()
"""The widgets of each working run. A cell that runs again gets the same one."""


class TableWidget(SinkWidget, Table):
    """Sends each visible view the rows that it has asked for, whenever they change."""

    _esm = assets.module("sink")
    _css = assets.style("sink")

    about = traitlets.Dict().tag(sync=True)
    """The name and kind of the node, and the query with which a view begins."""
    last = traitlets.Dict().tag(sync=True)
    """The answer to that query once the run has ended."""

    def __init__(self, node: Any, origin: Origin, query: Query) -> None:
        self._query, self._text = query, f"<table of {node!r}>"
        self._orphan = node if origin.run() is None else None
        """A node that has outlived its run. Without this the table could not even be sorted once."""
        self._costly: dict[str, Any] = {}
        """The newest answer to the first query, if it took too long to read it again for a saved notebook."""
        self._kept: dict[str, Any] = {}
        """The newest answer of another process, which is shown while that does not answer."""
        last = None if origin.remote else last_page(node, origin, query)
        final = {"page": last, "query": asdict(query), "ended": True, "trouble": origin.trouble.sentences()}
        super().__init__(
            node,
            origin,
            finished=last is not None,
            about={"name": node.name, "kind": node.kind, "query": asdict(query)},
            last={} if last is None else final,
        )

    def __repr__(self) -> str:
        return self._text

    def picture(self) -> str:
        """Return the present rows as HTML, for a saved notebook. Can be called from any thread."""
        return self._as_html(self.last or self._costly or self._read(self._query, ended=False))

    def _html(self) -> str:
        if not self._origin.ended:
            return static_table(self._name, None, self._query)
        return self._as_html(self.last or self._read(self._query, ended=True))

    def _as_html(self, answer: dict[str, Any]) -> str:
        rows = static_table(self._name, answer["page"], Query(**answer["query"])) if "page" in answer else ""
        return trouble_html(self._origin) + escape(answer.get("problem", "")) + rows

    def _go_on_with(self, node: Any) -> None:
        super()._go_on_with(node)
        self._costly = {}
        self.set_trait("last", {})

    def _query_of(self, asked: Any) -> Query | None:
        match asked:
            case {"sort": str() | None as sort, "bars": str() | None as bars, "start": int(start), "descending": down}:
                return replace(self._query, sort=sort, bars=bars, start=max(start, 0), descending=bool(down))
        return None

    def _answer(self, views: dict[str, View], ended: bool) -> float:
        began, queries = SYSTEM_CLOCK.now(), {name: view.query for name, view in views.items()}
        answers = {query: self._read(query, ended) for query in set(queries.values())}
        if ended and self._held is not None:
            self.set_trait("last", answers.get(self._query) or self._read(self._query, ended))
            self._held = None
        for name, view in views.items():
            if view.sent != answers[queries[name]]:
                view.sent = answers[queries[name]]
                self.send({"view": name, **view.sent})
        return max(_SHORTEST_REST, REST_PER_SECOND * (SYSTEM_CLOCK.now() - began))

    def _read(self, query: Query, ended: bool) -> dict[str, Any]:
        began, state = SYSTEM_CLOCK.now(), {"ended": ended, "trouble": self._origin.trouble.sentences()}
        try:
            node = self._present_node()
            if node is None or (self.last and self._origin.copied and self._origin.run() is None and not self._orphan):
                return {**self.last, "problem": _RELEASED, "released": True}  # a copy may be older than `last`
            answer = {"page": read_page(node, self._origin, query), "query": asdict(query), **state}
        except Exception as error:  # such as the store of a cluster; the next attempt may succeed
            if self._kept and self.last and isinstance(error, UnreachableError):
                return {"problem": _GONE, **self.last, "released": True}
            return {**self._kept, "problem": self._unread(error), **state}
        if self._origin.remote is not None:
            self._kept = answer
        rest = REST_PER_SECOND * (SYSTEM_CLOCK.now() - began)
        if query == self._query:
            self._costly = answer if rest > LONG_REST else {}
        return answer | {"rest": round(rest)} if rest > LONG_REST else answer


def widget_for(node: Any, origin: Origin, query: Query) -> TableWidget:
    """Return the widget of a table."""
    run = origin.run()
    known = {} if run is None or origin.ended else _WIDGETS.setdefault(run, {})
    found = known.get((node.name, query))
    if found is None or found.comm is None:
        found = known[node.name, query] = TableWidget(node, origin, query)
    return found
