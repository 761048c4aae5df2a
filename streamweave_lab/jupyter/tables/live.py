"""SinkWidget: the base of live tables and charts, which shows the rows of one node while its run goes on.

A *view* is one place in a browser page that shows the widget. While it is visible, it keeps sending a "see" message
with its query (such as a sort order or a zoom). A background thread reads the node and answers all visible views, again
and again. The thread ends when no view is visible, or when the run has ended and each view has its final answer.

The node's `NodeOrigin` has a weak reference to its run (`origin.run()`), and the rules for hiding private data. A
*successor* is a later run that resumes from the state of this one; the widget then switches to its node.
"""

from __future__ import annotations

from dataclasses import dataclass
from threading import Lock
from typing import Any
from weakref import ref

import ipywidgets

from streamweave_lab.errors import NotHereError, RemoteError, UnreachableError
from streamweave_lab.graph.items.redaction import redact_error
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.platforms.background import Pauses, Wakeup, keep_working
from streamweave_lab.helpers.platforms.hosts import in_kernel
from streamweave_lab.jupyter.base_widget import BaseWidget
from streamweave_lab.jupyter.display import keep_picture
from streamweave_lab.jupyter.following import on_successor
from streamweave_lab.jupyter.lab.kernel import add_widget
from streamweave_lab.operators.contents.tabular import ATTACH_AGAIN, NodeOrigin, Tabular

LEASE_SECONDS = 60.0
"""How long a view counts as visible after it last said so. A page that is closed says nothing."""

PAUSE_PER_READ_SECOND = 9
"""Seconds of pause for each second of reading, so that reading a large node takes a tenth of the time."""

LONG_PAUSE_SECONDS = 5.0
"""If updates are more seconds apart than this, a view tells its user so."""


@dataclass
class PageView:
    """One place in a page where the widget can be seen, and what was last sent there."""

    query: Any
    until: float
    """When the view counts as hidden, unless it sends another message."""
    sent: Any = None


class SinkWidget(BaseWidget):
    """Answers each visible view again and again, and once more when the run has ended.

    A subclass sets its own attributes first, because `__init__` may start the thread.
    """

    def __init__(self, node: Any, origin: NodeOrigin, *, finished: bool, **traits: Any) -> None:
        """`finished` says that the run has ended and the subclass has already read its last rows."""
        self._name = node.name
        self._origin = origin
        self._node = ref(node)
        run = None if finished else origin.run()
        self._keep_alive = None if finished else run or node
        """A strong reference to the run or the node. It is dropped once the last rows are read, because a widget lives
        as long as its kernel."""
        self._successor: Any = None
        """The run to switch to, until the thread does that."""
        self._views: dict[str, PageView] = {}
        self._lock = Lock()
        """Protects `_views`, `_successor` and `_answering`."""
        self._woken = Wakeup()
        """Ends the thread's pause early."""
        self._answering: Pauses | None = None
        super().__init__(**traits)
        self._metadata = keep_picture(self, type(self).picture)
        """The metadata of the cell's output, by which JupyterLab saves a picture of it; empty outside a kernel."""
        self.on_msg(self._on_message)
        on_successor(origin.run(), self._on_successor)
        if run is not None:
            run.on_end(self._wake)
        elif not finished:  # the run is gone, but its last rows are still to be read
            self._wake()

    # --- What a subclass provides ---

    def picture(self) -> str:
        """Return what is shown now as HTML, for a saved notebook. Can be called from any thread."""
        raise NotImplementedError

    def _html(self) -> str:
        """Return HTML that is the same each time that a notebook is run."""
        raise NotImplementedError

    def _parse_query(self, asked: Any) -> Any:
        """Return the query in the message of a view, or None if it cannot be read."""
        raise NotImplementedError

    def _answer(self, views: dict[str, PageView], ended: bool) -> float:
        """Send the views what is new to them, and return the seconds to pause.

        If `ended`, set `_keep_alive` to None when the last rows are read.
        """
        raise NotImplementedError

    # --- The same for all ---

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        data: dict[str, Any] = {"text/plain": repr(self), "text/html": self._html()}
        if not in_kernel():
            return data, {}
        return self._live_output(data, self._metadata)

    def _present_node(self) -> Any:
        """Return the node as it is now, or None once the run has ended and its items were released."""
        run = self._origin.run()
        return self._node() if run is None else run[self._name]

    def _explain_read_error(self, error: Exception) -> str:
        """Return why the rows that are shown are not the newest."""
        run = self._origin.run()
        is_in_this_process = self._origin.remote is None
        if is_in_this_process or not isinstance(error, RemoteError | NotHereError):
            return f"The rows cannot be read: {self._safe_error_text(error)}"
        if not isinstance(error, UnreachableError) or getattr(run, "detached", False):
            return f"The rows cannot be read: {error}."
        if self._origin.ended:
            return f"The run has ended, and its last rows could not be read: {error}. {ATTACH_AGAIN}"
        return f"No new rows can be read: {error}. This goes on by itself when the run answers."

    def _safe_error_text(self, error: Exception) -> str:
        """Return the text of an error without private data and secrets."""
        return self._origin.secrets.hide(redact_error(self._origin.redact, error))

    def _on_message(self, _: Any, message: dict[str, Any], __: Any) -> None:
        """Note what a view wants to see, or with a query of None that it is hidden. Called on any thread."""
        if message.get("do") != "see":
            return
        name, until = str(message.get("view")), SYSTEM_CLOCK.now() + LEASE_SECONDS
        if message.get("query") is None:
            with self._lock:
                self._views.pop(name, None)
        elif (query := self._parse_query(message["query"])) is None:
            self.send({"view": name, "problem": "The kernel cannot read this request; reload the page."})
        else:
            with self._lock:
                view = self._views.setdefault(name, PageView(None, until))
                is_new = view.query != query
                view.query, view.until = query, until
            if is_new:
                self._keep_pictures_of_boxes()
                self._wake()

    def _keep_pictures_of_boxes(self) -> None:
        """Register a picture for each HBox or VBox around this widget: a cell's output knows only the outermost."""
        if self._metadata:  # only in a kernel
            for widget in list(getattr(ipywidgets.widgets.widget, "_instances", {}).values()):
                if isinstance(widget, ipywidgets.Box) and self in _sink_widgets_in(widget):
                    add_widget(widget, _picture_of_box)

    def _on_successor(self, run: Any) -> None:
        """Have the thread switch to `run`, if that has a node of this name and the widget is still in a notebook."""
        if self._is_dismissed or self._name not in run.graph.nodes or not isinstance(run[self._name], Tabular):
            return
        on_successor(run, self._on_successor)
        with self._lock:
            self._successor = run
        self._wake()
        run.on_end(self._wake)

    def _switch_to(self, node: Any) -> None:
        """Read `node` from now on. It has the rows of the node before it, so a subclass forgets what it has read."""
        self._origin = node._table_origin
        self._node = ref(node)
        self._keep_alive = self._origin.run()

    def _take_successor(self) -> None:
        with self._lock:
            run = self._successor
            self._successor = None
        if run is not None:
            self._switch_to(run[self._name])
            self.send({"stale": True})  # makes the views ask again; they stopped when the earlier run ended

    def _wake(self) -> None:
        """End the thread's pause, or start the thread."""
        with self._lock:
            self._woken.set()
            if self._answering is None:
                self._answering = self._answer_views_until_idle()
                keep_working(self._answering, f"reader of {self._name}")

    def _answer_views_until_idle(self) -> Pauses:
        """Answer the visible views again and again. After the end of the run, one answer is enough for each."""
        while True:
            self._take_successor()
            now = SYSTEM_CLOCK.now()
            with self._lock:
                if self._successor is not None:  # it has come just now
                    continue
                self._woken.clear()
                ended = self._origin.ended
                # `comm` is None once the widget is closed.
                views = {name: view for name, view in self._views.items() if view.until > now and self.comm}
                self._views = {} if ended else dict(views)
                must_read_last_rows = ended and self._keep_alive is not None
                if not views and not must_read_last_rows:
                    self._answering = None
                    return
            pause = self._answer(views, ended)
            if not ended:
                yield self._woken, pause


def _sink_widgets_in(widget: Any) -> list[SinkWidget]:
    if isinstance(widget, ipywidgets.Box):
        return [found for child in widget.children for found in _sink_widgets_in(child)]
    return [widget] if isinstance(widget, SinkWidget) else []


def _picture_of_box(box: Any) -> str:
    return "".join(widget.picture() for widget in _sink_widgets_in(box))
