"""The base of all widgets here. The page's part of it is frontend/src/shared/hearing.ts."""

from __future__ import annotations

from typing import Any
from uuid import uuid4
from weakref import WeakValueDictionary

import anywidget
import traitlets

from streamweave_lab.jupyter.old_kernels import hear_at_once, let_this_thread_send

_WIDGETS: WeakValueDictionary[str, HearingWidget] = WeakValueDictionary()


class HearingWidget(anywidget.AnyWidget):
    """A widget that can send from any thread, and that hears its pages while a cell awaits, with any ipykernel.

    Its page gets its messages even if its module took more than 2 s to load.
    """

    _id = traitlets.Unicode().tag(sync=True)
    """The widget's `model_id`, which anywidget does not tell the page."""

    def __init__(self, **traits: Any) -> None:
        own = uuid4().hex
        self._heard_early: set[str] = set()
        """The ids of the messages that were handled already, and that the kernel has yet to deliver."""
        self._outputs: set[str] = set()
        """The places in pages that have drawn the widget, also those that are out of sight."""
        self._was_cleared = False
        let_this_thread_send()
        hear_at_once(_hear_early)
        super().__init__(model_id=own, _id=own, **traits)
        _WIDGETS[own] = self

    @property
    def _is_dismissed(self) -> bool:
        """Whether it was closed or its last output was cleared, as when its cell runs again."""
        return self.comm is None or (self._was_cleared and not self._outputs)

    def _handle_custom_msg(self, content: Any, buffers: Any) -> None:
        match content:
            case {"do": "drawn", "output": str(output)}:
                self._outputs.add(output)
            case {"do": "cleared", "output": str(output)}:
                self._outputs.discard(output)
                self._was_cleared = True
            case _:
                super()._handle_custom_msg(content, buffers)

    def _send(self, msg: dict[str, Any], buffers: Any = None) -> None:
        let_this_thread_send()
        super()._send(msg, buffers)

    def _handle_msg(self, msg: dict[str, Any]) -> None:
        if (known := msg.get("msg_id")) in self._heard_early:
            self._heard_early.remove(known)
        else:
            super()._handle_msg(msg)


def _hear_early(message: dict[str, Any]) -> None:
    content = message["content"]
    widget = _WIDGETS.get(content["comm_id"])
    if widget is not None and widget.comm is not None and content["data"]["method"] == "custom":
        widget._handle_msg(message)
        widget._heard_early.add(message["msg_id"])
