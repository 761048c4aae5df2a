"""What live tables and charts share: a thread that reads their node, and exists only while somebody looks."""

from __future__ import annotations

from dataclasses import dataclass
from threading import Event, Lock, Thread
from typing import Any
from weakref import ref

import ipywidgets

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.engine.event_loop import in_kernel
from streamweave_lab.errors import NotHereError, RemoteError, UnreachableError
from streamweave_lab.graph.items.redaction import redact_error
from streamweave_lab.jupyter.base_widget import HearingWidget
from streamweave_lab.jupyter.display import keep_picture
from streamweave_lab.jupyter.following import on_successor
from streamweave_lab.jupyter.lab.kernel import add_widget
from streamweave_lab.jupyter.static_view import WIDGET
from streamweave_lab.operators.values.tabular import ATTACH_AGAIN, Origin, Tabular

LEASE_SECONDS = 60.0
"""How long a view counts as visible after it last said so. A page that is closed says nothing."""

REST_PER_SECOND = 9
"""Seconds of rest for each second of reading, so that a large node takes a tenth of the time."""

LONG_REST = 5.0
"""Seconds. A view says how often it is updated if that is less often."""


@dataclass
class View:
    """One place in a page where the widget can be seen, and what was last sent there."""

    query: Any
    until: float
    sent: Any = None


class SinkWidget(HearingWidget):
    """Answers each visible view again and again, and once more when the run has ended.

    It goes on with the node of the same name if another run resumes from the state of this one.
    A subclass sets its own attributes first, because `__init__` may start the thread.
    """

    def __init__(self, node: Any, origin: Origin, *, finished: bool, **traits: Any) -> None:
        """`finished` says that the last items were already read."""
        self._name, self._origin = node.name, origin
        self._node = ref(node)
        run = None if finished else origin.run()
        self._held = None if finished else run or node
        """Keeps the items until the last ones are read, and no longer: a widget lives as long as its kernel."""
        self._successor: Any = None
        """The run to go on with, until the thread does that."""
        self._views: dict[str, View] = {}
        self._guard, self._woken = Lock(), Event()
        self._reader: Thread | None = None
        super().__init__(**traits)
        self._metadata = keep_picture(self, type(self).picture)
        self.on_msg(self._on_message)
        on_successor(origin.run(), self._on_successor)
        if run is not None:
            run.on_end(self._wake)
        elif not finished:
            self._wake()

    # --- What a subclass provides ---

    def picture(self) -> str:
        """Return what is shown now as HTML, for a saved notebook. Can be called from any thread."""
        raise NotImplementedError

    def _html(self) -> str:
        """Return HTML that is the same each time that a notebook is run."""
        raise NotImplementedError

    def _query_of(self, asked: Any) -> Any:
        """Return the query in the message of a view, or None if it cannot be read."""
        raise NotImplementedError

    def _answer(self, views: dict[str, View], ended: bool) -> float:
        """Send the views what is new to them, and return the seconds to rest. If `ended`, let go of `_held`."""
        raise NotImplementedError

    # --- The same for all ---

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        data: dict[str, Any] = {"text/plain": repr(self), "text/html": self._html()}
        if not in_kernel():
            return data, {}
        data[WIDGET] = {"version_major": 2, "version_minor": 0, "model_id": self.model_id}
        return data, dict(self._metadata)

    def _present_node(self) -> Any:
        """Return the node as it is now, or None once the run has ended and its items were released."""
        run = self._origin.run()
        return self._node() if run is None else run[self._name]

    def _unread(self, error: Exception) -> str:
        """Return why the rows that are shown are not the newest."""
        run = self._origin.run()
        if self._origin.remote is None or not isinstance(error, RemoteError | NotHereError):
            return f"The rows cannot be read: {self._shown(error)}"
        if not isinstance(error, UnreachableError) or getattr(run, "detached", False):
            return f"The rows cannot be read: {error}."
        if self._origin.ended:
            return f"The run has ended, and its last rows could not be read: {error}. {ATTACH_AGAIN}"
        return f"No new rows can be read: {error}. This goes on by itself when the run answers."

    def _shown(self, error: Exception) -> str:
        return self._origin.secrets.hide(redact_error(self._origin.redact, error))

    def _on_message(self, _: Any, message: dict[str, Any], __: Any) -> None:
        """Note what a view wants to see, or with a query of None that it is hidden. Called on any thread."""
        if message.get("do") != "see":
            return
        name, until = str(message.get("view")), SYSTEM_CLOCK.now() + LEASE_SECONDS
        if message.get("query") is None:
            with self._guard:
                self._views.pop(name, None)
        elif (query := self._query_of(message["query"])) is None:
            self.send({"view": name, "problem": "The kernel cannot read this request; reload the page."})
        else:
            with self._guard:
                view = self._views.setdefault(name, View(None, until))
                is_new, view.query, view.until = view.query != query, query, until
            if is_new:
                self._keep_pictures_of_boxes()
                self._wake()

    def _keep_pictures_of_boxes(self) -> None:
        """Give each box around this widget a picture, because the output of a cell knows only the outermost."""
        if self._metadata:
            for widget in list(getattr(ipywidgets.widgets.widget, "_instances", {}).values()):
                if isinstance(widget, ipywidgets.Box) and self in _within(widget):
                    add_widget(widget, _picture_of_box)

    def _on_successor(self, run: Any) -> None:
        if self._is_dismissed or self._name not in run.graph.nodes or not isinstance(run[self._name], Tabular):
            return
        on_successor(run, self._on_successor)
        with self._guard:
            self._successor = run
        self._wake()
        run.on_end(self._wake)

    def _go_on_with(self, node: Any) -> None:
        """Read `node` from now on. It has the rows of the node before it, so a subclass forgets what it has read."""
        self._origin, self._node = node._table_origin, ref(node)
        self._held = self._origin.run()

    def _take_successor(self) -> None:
        with self._guard:
            run, self._successor = self._successor, None
        if run is not None:
            self._go_on_with(run[self._name])
            self.send({"stale": True})  # views that were told of the end no longer ask

    def _wake(self) -> None:
        with self._guard:
            self._woken.set()
            if self._reader is None:
                self._reader = Thread(target=self._follow, name=f"reader of {self._name}", daemon=True)
                self._reader.start()

    def _follow(self) -> None:
        """Answer the visible views again and again. After the end of the run, one answer is enough for each."""
        while True:
            self._take_successor()
            now = SYSTEM_CLOCK.now()
            with self._guard:
                if self._successor is not None:  # it has come just now
                    continue
                self._woken.clear()
                ended = self._origin.ended
                views = {name: view for name, view in self._views.items() if view.until > now and self.comm}
                self._views = {} if ended else dict(views)
                if not views and not (ended and self._held is not None):
                    self._reader = None
                    return
            rest = self._answer(views, ended)
            if not ended:
                self._woken.wait(rest)


def _within(widget: Any) -> list[SinkWidget]:
    if isinstance(widget, ipywidgets.Box):
        return [found for child in widget.children for found in _within(child)]
    return [widget] if isinstance(widget, SinkWidget) else []


def _picture_of_box(box: Any) -> str:
    return "".join(widget.picture() for widget in _within(box))
