"""The base class of the single widgets. The browser's side is single/main.ts.

The page learns only which console to ask, and for which of its parts. The traits that users observe stay in the kernel,
so they cost no messages.
"""

from __future__ import annotations

from typing import Any, cast

import ipywidgets
import traitlets

from streamweave_lab.engine.events.event_log import warn
from streamweave_lab.engine.protocol import BasicRun, Run
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.base_widget import BaseWidget
from streamweave_lab.jupyter.display import keep_picture, shared_console
from streamweave_lab.jupyter.widgets.followers import WidgetFigures
from streamweave_lab.jupyter.widgets.still import still


class SingleWidget(BaseWidget):
    """The base of the single widgets. Each shows one part of the console of `run`, which may be attached.

    `layout` is an `ipywidgets.Layout`, or a dict such as `{"width": "300px"}`. By default, widgets in a row share its
    width, and a figure grows with its widget.

    Clicking a node's name in any widget shows that node in the run's `Diagram`. All widgets of a run share the messages
    of its console, so together they cost about as much as one console.

    The traits are read-only. They follow the run about once a second, also while no page shows the widget. Observers
    are called on the kernel's event loop, so they must not block. An error in one becomes a warning.

    When the run is resumed, the widget switches to the new run, unless its output was cleared. When an attached process
    is restarted at the same address, the widget switches to that. `close()` ends the widget, but not the run.

    Raises: TypeError if `run` is not a run but, for example, a graph.
    """

    _esm = assets.module("single")
    _css = assets.style("single")
    _console = traitlets.Any().tag(sync=True, **ipywidgets.widget_serialization)
    _shows = traitlets.Unicode().tag(sync=True)
    """The name by which the page and `still` know what to show. A subclass sets `_kind` for it."""
    _kind = ""

    ready = traitlets.Bool(read_only=True)
    """Whether the run is ready. It is False while an attached process does not answer."""
    state = traitlets.Unicode(read_only=True)
    """The run's last known state, such as "running", "paused", "stopped" or "failed"."""

    def __init__(self, run: BasicRun, *, layout: Any = None) -> None:
        name = type(self).__name__
        if not self._kind:
            raise TypeError(f"{name} is only the base of the widgets: use one such as sw.widgets.Readiness")
        console = shared_console(cast("Run", run), f"sw.widgets.{name}")
        self._text = f"<{name} of run {run.name!r}>"
        self._taken: dict[str, Any] = {}
        """The last result of `_traits_in`."""
        super().__init__(_console=console, _shows=self._kind, layout=layout or {})
        self._metadata = keep_picture(self, lambda widget: widget._html(timed=True))
        console.add_follower(self)

    def close(self) -> None:
        """Remove the widget from all pages, and stop updating its traits."""
        if self._console is not None:  # ipywidgets also closes a widget whose arguments were refused
            self._console.followers.discard(self)
        super().close()

    def _repr_mimebundle_(self, **_: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        data: dict[str, Any] = {"text/plain": repr(self), "text/html": self._html(timed=False)}
        return self._live_output(data, self._metadata)

    def _html(self, *, timed: bool) -> str:
        return still(self._kind, self._console.status(), timed=timed)

    def _move_to(self, run: Run) -> None:
        self._console = shared_console(run)
        self._console.add_follower(self)

    def _traits_in(self, reading: WidgetFigures) -> dict[str, Any]:
        """Return the values of the traits by their names. A subclass adds its own."""
        return {"ready": reading.status.ready, "state": reading.status.state}

    def _take(self, reading: WidgetFigures) -> None:
        before, self._taken = self._taken, self._traits_in(reading)
        if self._taken == before:
            return
        with self.hold_trait_notifications():  # so an observer of one trait finds the others up to date
            for name, value in self._taken.items():
                if name not in before or value != before[name]:
                    self.set_trait(name, value)

    def _notify_observers(self, event: Any) -> None:
        """Keep an observer's error from the console and from the other traits. Overrides a method of traitlets."""
        try:
            super()._notify_observers(event)
        except Exception as error:
            if event["name"] not in self._taken:
                raise
            warn(
                f"an observer of {event['name']!r} of {self!r} raised {show_error(error)}; correct it, or unobserve it"
            )
