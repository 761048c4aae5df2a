"""Show a run in a notebook: as the live console, and as text and HTML for readers without a kernel.

A run's `_repr_mimebundle_` calls `run_bundle`, and `sw.console(run)` calls `console`. The widget needs the optional
anywidget, so it is imported late. A *picture* is static HTML of a widget's present state, which our JupyterLab
extension stores in a saved notebook.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar
from weakref import WeakKeyDictionary

from streamweave_lab.engine.events.ways_on import failure_help
from streamweave_lab.engine.readings.read_losses import RUNS_WITH_CONSOLES
from streamweave_lab.graph.drawing.shape import size_text
from streamweave_lab.helpers.extras import if_installed, needing, optional
from streamweave_lab.helpers.platforms.hosts import in_kernel, on_cell_cleared
from streamweave_lab.jupyter.lab.pictures import MARK
from streamweave_lab.jupyter.static_view import picture, static_view

if TYPE_CHECKING:
    from collections.abc import Callable

    from streamweave_lab.engine.protocol import Run
    from streamweave_lab.jupyter.console import Console
    from streamweave_lab.status.document import Status


W = TypeVar("W")

_CONSOLES: WeakKeyDictionary[Run, Console] = WeakKeyDictionary()
"""One console for each run. All cells and pages that show the run share it; in marimo each cell has its own."""


def console(run: Run) -> Console:
    """Return the live console of `run`. Each call returns the same console, until it is closed or moves on.

    Raises: TypeError if `run` is not a run but, for example, a graph; MissingExtraError without anywidget.
    """
    widget = shared_console(run)
    RUNS_WITH_CONSOLES.add(run)  # so the engine knows that the user is shown the run's losses
    on_cell_cleared(lambda: RUNS_WITH_CONSOLES.discard(run))
    return widget


def shared_console(run: Run, needed_by: str = "a console") -> Console:
    """Return the console of `run`, perhaps only to feed single widgets. The run then still warns of its losses."""
    if not hasattr(run, "status"):
        raise TypeError(f"{needed_by} shows a run, not {type(run).__name__}: graph.start() returns one")
    widget = _CONSOLES.get(run)
    if widget is None or widget._has_moved_on or not widget._can_be_shown_again:
        widget = _CONSOLES[run] = _new_console(run)
        keep_picture(widget, lambda widget: picture(widget.status(), widget._feed.failure))
    return widget


def run_bundle(run: Run) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the data and metadata by MIME type with which Jupyter shows a run.

    The plain text is the same at any time. The HTML has numbers only once the run has ended.
    """
    status = run.status()
    elsewhere = hasattr(run, "url")  # only a run in another process has an address
    html = static_view(status, failure_help(run, status))
    data: dict[str, Any] = {"text/plain": run_text(status, elsewhere=elsewhere), "text/html": html}
    if in_kernel():
        with optional("the live console"), if_installed():  # without widgets the kernel shows the HTML
            return console(run)._live_output(data, {})
    return data, {}


def keep_picture(widget: W, draw: Callable[[W], str]) -> dict[str, Any]:
    """Let JupyterLab show the HTML of `draw(widget)` once the widget is gone. Return the metadata for its output.

    `draw` is called in another thread, when a notebook is saved and when the kernel shuts down.
    """
    if not in_kernel():
        return {}
    from streamweave_lab.jupyter.extension import hook_this_kernel
    from streamweave_lab.jupyter.lab.kernel import add_widget

    hook_this_kernel()
    add_widget(widget, draw)
    return {MARK: {}}  # the extension recognises the output by this entry


def run_text(status: Status, *, elsewhere: bool = False) -> str:
    """Return a run in one line that never changes. `elsewhere` says that it is a run in another process."""
    where = " in another process" if elsewhere else ""
    return f"run of graph {status.graph!r}{where}: {size_text(status.nodes, status.edges)}"


def _new_console(run: Run) -> Console:
    with needing("the live console", "console", "anywidget", "ipywidgets", "traitlets"):
        from streamweave_lab.jupyter.console import Console
    return Console(run)
