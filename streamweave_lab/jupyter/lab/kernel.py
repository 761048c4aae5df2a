"""The kernel's side of the JupyterLab extension: answer the questions of Jupyter's server, in background threads.

The server asks for the list of runs and passes on the buttons of the side panel. It also opens a run's console for a
tab of its own, and asks for *pictures*: static HTML of our widgets, which it stores in saved notebooks. Pictures are
handed over as files in a folder that the server names. A widget is known by its *model* id.
"""

from __future__ import annotations

import asyncio
import os
from base64 import b64encode
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cache
from html import escape
from pathlib import Path
from typing import Any
from weakref import WeakKeyDictionary, WeakValueDictionary

from streamweave_lab.errors import StreamweaveError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.extras import optional
from streamweave_lab.helpers.platforms.hosts import ipykernel_app
from streamweave_lab.helpers.showing import show_error
from streamweave_lab.jupyter.lab import runs
from streamweave_lab.jupyter.lab.channel import FOLDER, Listener, Message, write

_OPEN_SECONDS = 20.0
_LAST_PICTURES_SECONDS = 1.0

_WIDGETS: WeakValueDictionary[str, Any] = WeakValueDictionary()
"""The widgets that have a picture, by model id."""
_DRAW: WeakKeyDictionary[Any, Callable[[Any], str]] = WeakKeyDictionary()
"""For each of them, the function that returns its picture."""


@cache
@optional("JupyterLab's side panel")
def listen() -> Listener | None:
    """Begin to answer, if this is a kernel whose server has the extension. Safe to call twice."""
    if FOLDER not in os.environ or ipykernel_app() is None:  # the server sets this variable for its kernels
        return None
    try:
        listener = Listener(Path(os.environ[FOLDER]), _answer)
        # `announce` leaves the listener's address in the folder under a name, here that of the kernel.
        listener.announce(Path(ipykernel_app().connection_file).stem)
    except OSError:  # the kernel does not share the server's disk; its widgets work alone
        return None
    return listener


def add_widget(widget: Any, draw: Callable[[Any], str]) -> None:
    """Let the server ask for the picture of a widget."""
    if listener := listen():
        _WIDGETS[widget.model_id], _DRAW[widget] = widget, draw
        with suppress(OSError):  # the server has ended
            listener.announce(widget.model_id)  # so that the server finds this kernel by the widget


def leave_pictures() -> None:
    """Write a last picture of each widget. The newest come first, because an ending kernel has little time."""
    until = SYSTEM_CLOCK.now() + _LAST_PICTURES_SECONDS
    with suppress(OSError):  # the server has ended
        _write_pictures(model for model in reversed(list(_WIDGETS)) if SYSTEM_CLOCK.now() < until)


def _write_pictures(models: Iterable[str]) -> None:
    """Write the picture of each of these widgets that still exists."""
    for model in models:
        widget = _WIDGETS.get(model)
        if widget is None or (listener := listen()) is None:  # only a kernel that listens has widgets here
            continue
        try:
            picture = _DRAW[widget](widget)
        except Exception as error:
            picture = f"<div>The picture could not be drawn: {escape(show_error(error))}</div>"
        write(listener.folder / f"{model}.html", picture)


def _answer(question: Message) -> Message:
    """Carry out a request of the server. `key` identifies a run, and "again" marks a refusal as only temporary."""
    match question:
        case {"do": "list"}:
            return {"runs": runs.rows()}
        case {"do": "press", "run": str(key), "verb": verb}:
            runs.press(key, verb, question.get("timeout"))
        case {"do": "dismiss", "run": str(key)}:
            runs.dismiss(key)
        case {"do": "draw", "models": list(models)}:
            _write_pictures(models)
        case {"do": "open", "run": str(key)}:
            opened = asyncio.run_coroutine_threadsafe(_open_console(key), ipykernel_app().kernel.io_loop.asyncio_loop)
            try:
                return opened.result(_OPEN_SECONDS)
            except TimeoutError:
                return {"refused": "A cell blocks the kernel. The console opens when it has ended.", "again": True}
        case {"do": "send", "model": str(model), "content": dict(content)} if model in _WIDGETS:
            _WIDGETS[model]._handle_custom_msg(content, [])  # as if it had come through Jupyter's own protocol
        case _:
            raise StreamweaveError("The kernel does not know this request. Reload the page.")
    return {}


async def _open_console(key: str) -> Message:
    """Return the model id and the state of a run's console. It is made on the kernel's loop, as in a cell.

    JSON cannot hold bytes, so such values move from "state" to "binary", in base64.
    """
    from streamweave_lab.jupyter.display import console

    widget = console(runs.find(key))
    state = widget.get_state()
    binary = {name: b64encode(state.pop(name)).decode() for name in list(state) if isinstance(state[name], bytes)}
    return {"model": widget.model_id, "state": state, "binary": binary}
