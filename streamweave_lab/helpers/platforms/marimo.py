"""A notebook that is open in marimo, as `hosts.py` needs it. This file never imports marimo.

`marimo edit` gives each notebook a process. `marimo run` serves it as an *app*: each browser tab gets a *session*,
which is a thread of the server. marimo knows a session only on that thread, and shows printed text only while a cell
runs. A run works between cells and on other threads, so a MarimoSession keeps what is needed to reach the page from
there.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Callable
from contextvars import Context, copy_context
from typing import Any


class MarimoSession:
    """One notebook. `context` is marimo's RuntimeContext of it."""

    has_been_any = False
    """Whether this process has had a session. The server of an app may have none at present."""

    def __init__(self, context: Any) -> None:
        MarimoSession.has_been_any = True
        self.context = context
        self.is_app: bool = context.session_mode == "run"
        self.thread: threading.Thread | None = None
        """The thread of its cells, once its runs will be ended with it."""
        self.cells: dict[str, tuple[str, Context]] = {}
        """By the name of a run: the cell that has started it, and the context from which text reaches that cell."""
        self.cleared: set[str] = set()
        """The names of the runs whose cells were deleted or have run again, and have not started them again."""

    @property
    def running_cell(self) -> str | None:
        """The id of the cell that is running, if any."""
        cell: str | None = self.context.cell_id
        return cell

    def cell_name(self, file: str) -> str | None:
        """Return a name such as "cell [price]" for a cell's file. Only the page knows the numbers of cells."""
        cell = self.context.graph.cells.get(private("_ast.compiler").cell_id_from_filename(file))
        return None if cell is None else f"cell [{min(cell.defs, default='…')}]"

    def on_cell_cleared(self, callback: Callable[[], object]) -> None:
        """Call back when the running cell is about to run again, or is deleted."""
        if (cell := self.running_cell) is not None:
            self.context.cell_lifecycle_registry.inject(cell, _Disposal(callback))

    def note_start(self, run: str) -> None:
        """Note that the running cell starts the run of this name. A start between cells stays with the earlier cell."""
        if (cell := self.running_cell) is None:
            return

        def note_clearing() -> None:
            if run in self.cells and self.cells[run][0] == cell:
                self.cleared.add(run)

        self.cells[run] = cell, copy_context()
        self.cleared.discard(run)
        self.on_cell_cleared(note_clearing)

    def say(self, run: str, text: str, *, is_warning: bool) -> None:
        """Show a text under the cell that has started a run. If no such cell is left, show a warning as a toast."""
        messages = private("_messaging.notification_utils")
        has_cell = run in self.cells and run not in self.cleared
        cell, context = self.cells[run] if has_cell else (self.running_cell, copy_context())
        # A thread other than the session's may get here while any cell runs; marimo would drop its text.
        is_reachable = has_cell or private("_messaging.context").execution_id_for(cell) is not None
        if is_reachable and not self.is_app:
            channel = private("_messaging.cell_output").CellChannel("stderr" if is_warning else "stdout")
            write = messages.CellNotificationUtils.broadcast_console_output
            context.copy().run(write, channel, "text/plain", f"{text}\n", cell, None, self.context.stream)
            return
        print(text, file=sys.__stderr__, flush=True)
        if is_warning:
            from html import escape  # it is slow to import

            # marimo keeps code and errors from the visitors of an app, and the text may quote items.
            shown = "A run has failed or warns. The server's log has the details." if self.is_app else escape(text)
            toast = private("_messaging.notification").AlertNotification(run or "streamweave_lab", shown, "danger")
            messages.broadcast_notification(toast, self.context.stream)


class _Disposal:
    """A cell's lifecycle item, in the terms of marimo."""

    def __init__(self, callback: Callable[[], object]) -> None:
        self._callback = callback

    def dispose(self, **_: object) -> bool:
        """Call back, and return that this is done."""
        self._callback()
        return True


SESSIONS: dict[int, MarimoSession] = {}
"""The open sessions that have used this package, by the id of their variables, which a `mo.Thread` shares."""
_THREAD = threading.local()


def private(module: str) -> Any:
    """Return a private module that marimo's kernel has loaded; None if there is none."""
    return sys.modules.get(f"marimo.{module}")


def marimo_session() -> MarimoSession | None:
    """Return the session for which this thread works; None outside marimo, and if a notebook is run as a script."""
    context = getattr(private("_runtime.context.types"), "safe_get_context", lambda: None)()
    while context is not None and context.parent is not None:  # a notebook that is embedded in another
        context = context.parent
    if context is not None and hasattr(context, "session_mode"):
        return SESSIONS.get(id(context.globals)) or SESSIONS.setdefault(id(context.globals), MarimoSession(context))
    edited = (each for each in list(SESSIONS.values()) if not each.is_app)  # it has the whole process
    return getattr(_THREAD, "session", None) or next(edited, None)


def in_this_session(work: Callable[[], object]) -> Callable[[], None]:
    """Return a function that does `work` for the present session, on whatever thread it is called."""
    session = marimo_session()

    def work_for_session() -> None:
        former, _THREAD.session = getattr(_THREAD, "session", None), session
        try:
            work()
        finally:
            _THREAD.session = former

    return work_for_session
