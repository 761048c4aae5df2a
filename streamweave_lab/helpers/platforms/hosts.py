"""The one place that knows the hosts of notebooks: which host this is, which cell runs, and how to show something.

JupyterLab, VS Code and Colab all run IPython in ipykernel, so nothing here tells them apart. JupyterLite runs IPython
in a kernel of its own. marimo has no IPython; `marimo.py` speaks to it. `jupyter/extension.py` ends runs with a kernel.

Any thread may ask, and a question imports nothing: it looks only into `sys.modules`, where a module may be half loaded.
"""

from __future__ import annotations

import linecache
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import wraps
from inspect import CO_OPTIMIZED
from types import FrameType
from typing import Any, TypeVar

from streamweave_lab.helpers.platforms import IN_BROWSER
from streamweave_lab.helpers.platforms.marimo import MarimoSession, marimo_session

T = TypeVar("T")

# --- Which host is this? ---


def ipykernel_app() -> Any:
    """Return the application of Jupyter's usual kernel; None if this process is not one."""
    return _instance_of("ipykernel.kernelapp", "IPKernelApp")


def running_shell() -> Any:
    """Return IPython's shell, in a kernel or in a terminal; None if there is none."""
    # `get_ipython()` has an import in it, which breaks another thread that is just importing IPython.
    return _instance_of("IPython.core.interactiveshell", "InteractiveShell")


def _instance_of(module: str, name: str) -> Any:
    singleton = getattr(sys.modules.get(module), name, None)
    return singleton.instance() if singleton is not None and singleton.initialized() else None


def in_kernel() -> bool:
    """Return whether this process runs the cells of a notebook, on a computer or in a browser."""
    in_jupyter = "pyodide_kernel" in sys.modules if IN_BROWSER else ipykernel_app() is not None
    return in_jupyter or MarimoSession.has_been_any or marimo_session() is not None


def in_kernel_with_signals() -> bool:
    """Return whether this process is a kernel that signals interrupt and end."""
    return in_kernel() and not IN_BROWSER


def reruns_cells() -> bool:
    """Return whether the host runs the cells that depend on an edited one, and lets only one cell define a name."""
    return marimo_session() is not None


# --- Cells ---


def variables() -> dict[str, Any] | None:
    """Return the variables of the notebook, or of IPython in a terminal; None in a script."""
    session = marimo_session()
    return getattr(running_shell(), "user_ns", None) if session is None else session.context.globals


def cells_until(frame: FrameType) -> list[str]:
    """Return the code of the earlier cells, and last of the one that `frame` runs; nothing if it runs no cell."""
    if frame.f_globals is not variables() or frame.f_code.co_flags & CO_OPTIMIZED:  # only functions have that flag
        return []
    cell = "".join(linecache.getlines(frame.f_code.co_filename))
    history = [] if reruns_cells() else running_shell().history_manager.input_hist_parsed
    return [each for each in history if each.strip() != cell.strip()] + [cell]


def cell_name(file: str) -> str | None:
    """Return a name such as "cell [3]" if the host has compiled a cell under this file name; else None."""
    if (session := marimo_session()) is not None:
        return session.cell_name(file)
    if (shell := running_shell()) is None:
        return None
    format_code_name = getattr(getattr(shell, "compile", None), "format_code_name", None)
    if format_code_name is None:  # an older IPython, such as 7, has only its history to go by
        history = getattr(getattr(shell, "history_manager", None), "input_hist_parsed", ())
        text = "".join(linecache.getlines(file)).strip()
        number = {cell.strip(): number for number, cell in enumerate(history)}.get(text)
        return f"cell [{number}]" if text and number else None
    label = format_code_name(file)  # such as ("Cell", "In[3]")
    return f"cell {label[1].removeprefix('In').strip()}" if label else None


def owning_cell() -> str | None:
    """Return the running cell if a widget that is made now ends with it; None where widgets last as the kernel does."""
    return None if (session := marimo_session()) is None else session.running_cell


def on_cell_cleared(callback: Callable[[], object]) -> None:
    """Call back when the `owning_cell` runs again or is deleted. Without such a cell, do nothing."""
    if (session := marimo_session()) is not None:
        session.on_cell_cleared(callback)


# --- Showing ---


def display(value: object) -> None:
    """Add a value to the output of the running cell. Call this only in a kernel."""
    if marimo_session() is None:
        sys.modules["IPython.display"].display(value)
    else:
        sys.modules["marimo"].output.append(value)


def styled(html_of: Callable[[T], str]) -> Callable[[T], str]:
    """Decorate a `_repr_html_`, so that its tables get the host's style. In marimo they would have no padding."""

    @wraps(html_of)
    def styled_html(value: T) -> str:
        return html_of(value) if marimo_session() is None else f'<div class="markdown">{html_of(value)}</div>'

    return styled_html


def for_host(bundle: dict[str, str]) -> dict[str, str]:
    """Return a MIME bundle that has HTML, as the host needs it. marimo would give each further form a tab."""
    return bundle if marimo_session() is None else {"text/html": bundle["text/html"]}


def say(run: str, text: str, *, is_warning: bool) -> None:
    """Print a text about the run of this name where the notebook's user sees it, also between two cells."""
    if (session := marimo_session()) is not None:
        with suppress(AttributeError, TypeError):  # another version of marimo must not silence a failure
            session.say(run, text, is_warning=is_warning)
            return
    print(text, file=sys.stderr if is_warning else sys.stdout, flush=True)
