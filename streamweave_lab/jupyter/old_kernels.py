"""Work around two faults of ipykernel before 7.4, which Colab, VS Code and Binder may have.

Such a kernel holds back messages to widgets while a cell awaits, and 7.0 cannot send from a background thread. The base
class of our widgets calls both public functions here; with a newer kernel, or without one, they do nothing.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from streamweave_lab.helpers.platforms.hosts import ipykernel_app

_DELIVERS_DURING_AWAIT = (7, 4)
"""The first version that hands on the messages of widgets while a cell awaits."""


def let_this_thread_send() -> None:
    """Let widgets send from here. ipykernel 7.0 raises LookupError unless a browser's request has led to this call."""
    if (kernel := _old_kernel()) is None:
        return
    try:
        kernel.get_parent()
    except LookupError:
        from ipykernel.kernelbase import Kernel

        # Set an empty request as the parent. The kernel's own `set_parent` would also redirect what is printed.
        Kernel.set_parent(kernel, b"", {})  # type: ignore[no-untyped-call] # ipykernel has not annotated it


@cache
def deliver_messages_early(deliver_early: Callable[[dict[str, Any]], None]) -> None:
    """Call `deliver_early` with each message to a widget as it arrives, on any thread. The kernel delivers it too.

    An old kernel holds these messages back until all cells before them have ended. So a chart would stay empty during
    `await run.done()`, and a click on the console's button Drain could not end that cell.

    This wraps the callback of the kernel's socket; `@cache` makes sure that it does so only once.
    """
    kernel = _old_kernel()
    if kernel is None:
        return
    original_callback = getattr(kernel.shell_stream, "_recv_callback", None)
    if original_callback is None:  # the console then says why a button gets no answer
        return

    def receive(frames: list[Any]) -> Any:
        try:
            if (message := _message_to_widget(kernel.session, frames)) is not None:
                deliver_early(message)
        except Exception:  # the kernel must get every message, and reports those that are not valid
            kernel.log.debug("streamweave_lab could not look at a message", exc_info=True)
        return original_callback(frames)

    kernel.shell_stream._recv_callback = receive  # `on_recv` may be called only on the thread of the stream


def _message_to_widget(session: Any, frames: list[Any]) -> dict[str, Any] | None:
    _, parts = session.feed_identities(frames, copy=False)
    # With content=False, the session does not note the signature as seen, which would make the kernel refuse it.
    message: dict[str, Any] = session.deserialize(parts, content=False, copy=False)
    if message["msg_type"] != "comm_msg":
        return None
    return message | {"content": session.unpack(message["content"])}


def _old_kernel() -> Any:
    """Return the kernel of this process if its version is before 7.4, and otherwise None."""
    if (app := ipykernel_app()) is None:
        return None
    from ipykernel._version import version_info

    return app.kernel if version_info[:2] < _DELIVERS_DURING_AWAIT else None
