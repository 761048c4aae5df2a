"""Look after the runs of a marimo session: end them with it or with their cells, and keep their widgets alive.

marimo has no hooks for these, so this file works on its *control loop*: the task that takes one command after the
other from the server. Commands wait while a cell awaits. When the task ends, all other tasks are cancelled.
"""

from __future__ import annotations

import asyncio
import os
import signal
import threading
import warnings
from contextvars import Context
from functools import cache
from typing import Any

from streamweave_lab.engine import registry
from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.installation import PACKAGE
from streamweave_lab.helpers.platforms.marimo import SESSIONS, MarimoSession, marimo_session, private
from streamweave_lab.jupyter.extension import BUDGET, ask_to_end, end_runs
from streamweave_lab.jupyter.sigterm import borrow_sigterm

_TICK_SECONDS = 0.1
_EXIT_SECONDS = 1.0
"""How long a kernel may take to exit, after the time that its runs have to end."""
_FAILED = ("exception", "interrupted", "marimo-error")
"""The results of a cell after which its run continues, so that the corrected cell can resume it."""


def hook_session(session: MarimoSession) -> None:
    """Look after the runs of a session from now on. Safe to call twice, and on any thread."""
    if not session.is_app:
        borrow_sigterm(end_runs, BUDGET)  # marimo's own handler then exits
    if session.thread is not None or asyncio._get_running_loop() is None:
        return
    for task in asyncio.all_tasks():
        if getattr(task.get_coro(), "__name__", "") == "listen_messages":
            session.thread = threading.current_thread()
            _show_warnings()
            _end_runs_after(task, session)
            task.get_loop().call_soon(_tick, task, session, context=Context())  # not in that of the cell
            if session.is_app:
                _end_runs_with_app()
            else:
                _outlive_editor()


@cache
def _end_runs_with_app() -> None:
    """End runs when the server of an app shuts down. It does not wait for the threads of its sessions."""
    manager = private("_server.session_manager").SessionManager
    close_sessions = manager.shutdown

    async def shutdown(self: object) -> None:
        threads = [session.thread for session in list(SESSIONS.values()) if session.thread is not None]
        await end_runs()
        await close_sessions(self)
        await asyncio.gather(*(asyncio.to_thread(thread.join, _EXIT_SECONDS) for thread in threads))

    manager.shutdown = shutdown


@cache
def _outlive_editor() -> None:
    """Give runs their time when the editor's server exits. marimo would kill the kernel within a second."""
    poller = private("_runtime.parent_poller").ParentPollerUnix
    kill_kernel = poller._handle_parent_death

    def end_runs_first(self: object) -> None:
        os.killpg(os.getpgrp(), signal.SIGTERM)  # as the server does, unless it was killed
        threading.Event().wait(BUDGET + _EXIT_SECONDS)  # the handler exits earlier
        kill_kernel(self)

    poller._handle_parent_death = end_runs_first


@cache
def _show_warnings() -> None:
    """Show the warnings that name this package as their place. Between cells they would go to the server's terminal."""
    show_as_before = warnings.showwarning

    def show(message: Warning | str, category: type[Warning], filename: str, *rest: Any, **options: Any) -> None:
        if filename == PACKAGE and (session := marimo_session()) is not None:
            session.say("", f"{category.__name__}: {message}", is_warning=True)
        else:
            show_as_before(message, category, filename, *rest, **options)

    warnings.showwarning = show


def _end_runs_after(control_loop: asyncio.Task[Any], session: MarimoSession) -> None:
    """Keep the event loop running after the control loop, until the runs of the session have ended."""

    async def end_session() -> None:
        try:
            await end_runs(session=session)
        finally:
            registry.forget(session)
            del SESSIONS[id(session.context.globals)]
            control_loop.get_loop().stop()

    if control_loop.remove_done_callback(vars(asyncio.base_events)["_run_until_complete_cb"]):  # it stops the loop
        control_loop.add_done_callback(lambda _: asyncio.ensure_future(end_session()))


def _tick(control_loop: Any, session: MarimoSession) -> None:
    if control_loop.done():
        return
    control_loop.get_loop().call_later(_TICK_SECONDS, _tick, control_loop, session)
    if session.context.active_scheduler is None:
        with optional("ending the runs of deleted cells"):
            _end_runs_without_cell(session)
    else:
        with optional("buttons that work while a cell awaits"):
            _deliver_messages(control_loop.get_coro().cr_frame.f_locals, session)


def _deliver_messages(loop_variables: dict[str, Any], session: MarimoSession) -> None:
    """Give our widgets the messages that wait for the end of the running cells. Other commands keep their order."""
    pending, commands = loop_variables["pending"], private("_runtime.commands")
    private("_runtime.kernel_lifecycle").drain_pending(loop_variables["control_queue"], pending)
    # The server puts each message into two queues, and marimo drops the copy of one whose token is in this set.
    handled = loop_variables["ui_request_mgr"]._processed_tokens
    for command in list(pending):
        if isinstance(command, commands.StopKernelCommand):  # a cell that awaits a run would keep the session for ever
            for run in registry.active_runs(session):
                ask_to_end(run, timeout=BUDGET)
        elif isinstance(getattr(command, "message", None), commands.ModelCustomMessage):
            from streamweave_lab.jupyter.base_widget import WIDGETS  # it needs anywidget, which has sent this

            if command.model_id in WIDGETS and command.token not in handled:
                pending.remove(command)
                handled.add(command.token)
                WIDGETS[command.model_id]._handle_msg(command.into_comm_payload())


def _end_runs_without_cell(session: MarimoSession) -> None:
    """End each run that no variable has, and whose cell was deleted, or has run again without starting it."""
    for name in [name for name in session.cleared if _is_settled(session.context, session.cells[name][0])]:
        session.cleared.remove(name)
        del session.cells[name]
        run = registry.runs().get(name)
        is_in_variable = any(value is run for value in session.context.globals.values())
        if isinstance(run, BaseRun) and not is_in_variable and ask_to_end(run) is not None:
            session.say(name, f"run {name!r} ends, because no cell starts it any more", is_warning=True)


def _is_settled(context: Any, cell: str) -> bool:
    """Return whether a cell is gone, or has run without an error in it or in the cells that it depends on."""
    cells = context.graph.cells
    if cell not in cells:
        return cell not in context._kernel.cell_metadata  # that still has a cell with a syntax error
    has_failed = any(cells[each].run_result_status in _FAILED for each in (cell, *context.graph.ancestors(cell)))
    return not has_failed and not cells[cell].stale
