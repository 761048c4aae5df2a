"""Load and unload the IPython extension, and end runs when their kernel shuts down.

Jupyter sends a kernel a shutdown_request, 2.5 seconds later SIGTERM, and after another 2.5 seconds SIGKILL. The runs
end before that SIGTERM. VS Code sends only SIGTERM, which `sigterm.py` turns into the same shutdown.
`marimo_kernel.py` hears of the end in marimo.
"""

from __future__ import annotations

import asyncio
import inspect
from typing import Any, Literal

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.events.abandoned import describe_progress, report_abandoned
from streamweave_lab.engine.local_run import LocalRun
from streamweave_lab.engine.registry import active_runs, newest_runs
from streamweave_lab.engine.resuming.replacing.notebook_edits import watch_cells
from streamweave_lab.errors import AbandonedError, IllegalMoveError
from streamweave_lab.graph.completion import add_completion, remove_completion
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.platforms import HAS_SHUTDOWN
from streamweave_lab.helpers.platforms.hosts import running_shell
from streamweave_lab.helpers.platforms.marimo import MarimoSession, marimo_session
from streamweave_lab.jupyter.lab.kernel import leave_pictures, listen
from streamweave_lab.jupyter.sigterm import borrow_sigterm, give_back_sigterm
from streamweave_lab.status.losses import losses_text

_COMPLETION = "streamweave_lab.weave"


def load_ipython_extension(shell: Any) -> None:
    """Add the magic `%weave` with its tab completion, and end runs when the kernel shuts down. Safe to call twice."""
    from streamweave_lab.jupyter.magics import WeaveMagics, complete_here  # it needs IPython, which marimo lacks

    shell.register_magics(WeaveMagics)
    watch_cells(shell)  # notice edited cells
    add_completion(shell, _COMPLETION, "weave", complete_here)
    if hasattr(shell, "kernel"):
        hook_shutdown(shell.kernel)
        listen()  # answer JupyterLab's side panel


def unload_ipython_extension(shell: Any) -> None:
    """Remove what `load_ipython_extension` has added. Runs continue."""
    shell.magics_manager.magics["line"].pop("weave", None)
    remove_completion(shell, _COMPLETION)
    if hasattr(shell, "kernel"):
        unhook_shutdown(shell.kernel)


# --- End runs when the kernel shuts down ---

BUDGET = 2.0
"""Seconds that all runs together have to end. Items that are not finished by then are dropped and counted."""

_GRACE = 0.2
"""Extra seconds for the report of a drain that ran out of time."""

_HOOK_FLAG = "_streamweave_wraps"
"""The attribute by which our `do_shutdown` is recognised. Its value is the budget."""


@optional("ending runs when the kernel shuts down")
def hook_shutdown(kernel: Any, budget: float = BUDGET) -> None:
    """Make `kernel` end the runs of this process before it shuts down or restarts. Safe to call twice."""
    if not HAS_SHUTDOWN:
        return
    original = kernel.do_shutdown
    borrow_sigterm(
        lambda: kernel.do_shutdown(False),
        getattr(original, _HOOK_FLAG, budget),
        lambda: kernel.io_loop.add_callback(kernel.io_loop.stop),
    )
    if hasattr(original, _HOOK_FLAG):
        return

    async def do_shutdown(restart: bool) -> Any:
        await end_runs(budget)
        leave_pictures()  # the last state of each widget, for the next save of the notebook
        answer = original(restart)
        return await answer if inspect.isawaitable(answer) else answer

    setattr(do_shutdown, _HOOK_FLAG, budget)
    kernel.do_shutdown = do_shutdown  # ipykernel has no hook that can await something before a shutdown


def unhook_shutdown(kernel: Any) -> None:
    """Undo `hook_shutdown`."""
    if HAS_SHUTDOWN and hasattr(kernel.do_shutdown, _HOOK_FLAG):
        give_back_sigterm()
        del kernel.do_shutdown  # the method of its class applies again


def hook_this_kernel() -> None:
    """If this process is a kernel: end its runs at shutdown, notice edited cells, and answer JupyterLab's panel."""
    if (session := marimo_session()) is not None:
        from streamweave_lab.jupyter.marimo_kernel import hook_session  # it imports this module

        hook_session(session)
    elif (kernel := getattr(running_shell(), "kernel", None)) is not None:
        hook_shutdown(kernel)
        watch_cells()
        listen()


async def end_runs(budget: float = BUDGET, session: MarimoSession | None = None) -> None:
    """End every run of this process, or of `session`, within `budget` seconds. Works on any loop, and never raises.

    A run with a store is suspended, so that it can be resumed; any other run is drained. If a cell blocks the loop of a
    run for all that time, the run is lost. A run that was started with `cluster=` continues there.
    """
    # A run without checkpoints cannot resume, so the user is told how far each unfinished source has come.
    interrupted = [
        (run, [source for source in run.core.sources if not source.finished])
        for run in active_runs(session)
        if isinstance(run, LocalRun) and run.checkpoints is None
    ]
    endings = [ending for run in newest_runs(session) if (ending := ask_to_end(run, timeout=budget)) is not None]
    if endings:
        await asyncio.wait(endings, timeout=budget + _GRACE)
    for run, sources in interrupted:
        dropped = losses_text(run.execution.losses, nothing="0 items dropped", places=True)
        error = AbandonedError("the kernel shut down", describe_progress(sources))
        report_abandoned(run.name, f"{error}, in the last cell; {dropped}")


def ask_to_end(run: BaseRun, **options: Any) -> asyncio.Future[Any] | None:
    """Ask a run to suspend or drain. Return None if it has ended, goes on on a cluster, or cannot be asked."""
    if run.settled or run._outlives_process:
        return None
    try:
        verb: Literal["drain", "suspend"] = "suspend" if run._has_store else "drain"
        return asyncio.wrap_future(run.ask(verb, **options))
    except (IllegalMoveError, RuntimeError):
        return None  # its loop is closed, so it cannot be drained
