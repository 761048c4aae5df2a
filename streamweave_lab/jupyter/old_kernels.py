"""Make up for what ipykernel lacks before 7.4. Colab, VS Code and Binder may have such a version."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from streamweave_lab.engine.event_loop import in_kernel

_HEARS_DURING_AWAIT = (7, 4)
"""The first version that hands on the messages of widgets while a cell awaits."""


def let_this_thread_send() -> None:
    """Let widgets send from here. ipykernel 7.0 raises LookupError unless a request of a page has led to this call."""
    if (kernel := _old_kernel()) is None:
        return
    try:
        kernel.get_parent()
    except LookupError:
        from ipykernel.kernelbase import Kernel

        # The method of the subclass would also redirect what is printed.
        Kernel.set_parent(kernel, b"", {})  # type: ignore[no-untyped-call] # ipykernel has not annotated it


@cache
def hear_at_once(hear: Callable[[dict[str, Any]], None]) -> None:
    """Call `hear` with each message to a widget as it arrives, on any thread. The kernel delivers it later as well.

    An old kernel holds these messages back until all cells before them have ended. So a chart would stay empty during
    `await run.done()`, and Drain could not end that cell.
    """
    kernel = _old_kernel()
    if kernel is None:
        return
    deliver = getattr(kernel.shell_stream, "_recv_callback", None)
    if deliver is None:  # the console then says why a button gets no answer
        return

    def receive(frames: list[Any]) -> Any:
        try:
            if (message := _message_to_widget(kernel.session, frames)) is not None:
                hear(message)
        except Exception:  # the kernel must get every message, and reports those that are not valid
            kernel.log.debug("streamweave_lab could not look at a message", exc_info=True)
        return deliver(frames)

    kernel.shell_stream._recv_callback = receive  # `on_recv` may be called only on the thread of the stream


def _message_to_widget(session: Any, frames: list[Any]) -> dict[str, Any] | None:
    _, parts = session.feed_identities(frames, copy=False)
    # Without the content, the signature is checked but not used up.
    message: dict[str, Any] = session.deserialize(parts, content=False, copy=False)
    if message["msg_type"] != "comm_msg":
        return None
    return message | {"content": session.unpack(message["content"])}


def _old_kernel() -> Any:
    """Return the kernel of this process if its version is before 7.4, and otherwise None."""
    if not in_kernel():
        return None
    from ipykernel._version import version_info
    from ipykernel.kernelapp import IPKernelApp

    return IPKernelApp.instance().kernel if version_info[:2] < _HEARS_DURING_AWAIT else None
