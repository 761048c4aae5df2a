"""BaseWidget: what the console, tables and charts add to anywidget. The browser's side is shared/comm.ts.

- Before ipykernel 7.4, a kernel holds back the messages of widgets while a cell awaits. There, `_deliver_early` hands
  each message to its widget as it arrives. The kernel delivers it again later, and that duplicate is dropped.
- Such a kernel may also refuse to send from a background thread; `let_this_thread_send` prevents that.
- The browser reports when an output with the widget is drawn or cleared, so the widget knows whether it is still used.
- The CSS class `sw-widget` fits it into the boxes of ipywidgets.
"""

from __future__ import annotations

from typing import Any
from uuid import uuid4
from weakref import WeakValueDictionary

import anywidget
import traitlets

from streamweave_lab.helpers.platforms.hosts import on_cell_cleared, owning_cell
from streamweave_lab.helpers.platforms.messages import for_page, from_page
from streamweave_lab.jupyter import assets
from streamweave_lab.jupyter.old_kernels import deliver_messages_early, let_this_thread_send

WIDGETS: WeakValueDictionary[str, BaseWidget] = WeakValueDictionary()
"""By `model_id`, which is the `comm_id` in their messages."""


class BaseWidget(anywidget.AnyWidget):
    """A widget that can send from any thread, and that receives messages while a cell awaits, with any ipykernel."""

    _id = traitlets.Unicode().tag(sync=True)
    """The widget's `model_id`, which anywidget does not tell the page."""
    _text: str
    """The widget's `repr`, which a subclass sets. It never changes, so a saved notebook does not depend on timing."""
    _ipython_display_ = None
    """ipywidgets 7 has this method. IPython would prefer it to `_repr_mimebundle_`, and so lose the static HTML."""

    def __init__(self, **traits: Any) -> None:
        model_id = uuid4().hex
        self._handled_early: set[str] = set()
        """The ids of the messages that were handled already, and that the kernel has yet to deliver."""
        self._outputs: set[str] = set()
        """The ids of the cell outputs that show the widget, also of those that are out of sight."""
        self._was_cleared = False
        """Whether any output was ever cleared. Before that, an empty `_outputs` only means "not drawn yet"."""
        self._cell = owning_cell()
        let_this_thread_send()
        deliver_messages_early(_deliver_early)
        super().__init__(model_id=model_id, _id=model_id, _dom_classes=["sw-widget"], **traits)
        WIDGETS[model_id] = self
        on_cell_cleared(self.close)  # marimo closes only the comm, and does not tell the widget

    def __repr__(self) -> str:
        return self._text

    def get_state(self, key: Any = None, drop_defaults: bool = False) -> dict[str, Any]:
        """Return the state for a page. Overrides a method of ipywidgets."""
        state: dict[str, Any] = for_page(super().get_state(key, drop_defaults))
        return state

    def _live_output(self, data: dict[str, Any], metadata: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return a static output with this widget added. Colab draws it only with the metadata that anywidget gives."""
        live_data, live_metadata = super()._repr_mimebundle_() or ({}, {})
        return live_data | data, live_metadata | metadata

    @property
    def _can_be_shown_again(self) -> bool:
        """Whether it is open, and would not end with another cell than the running one."""
        return self.comm is not None and self._cell == owning_cell()

    @property
    def _is_dismissed(self) -> bool:
        """Whether it was closed or its last output was cleared, as when its cell runs again."""
        return self.comm is None or (self._was_cleared and not self._outputs)

    def _handle_custom_msg(self, content: Any, buffers: Any) -> None:
        """Track outputs, send BokehJS, and pass other messages to `on_msg`. Overrides a method of ipywidgets."""
        match content:
            case {"do": "drawn", "output": str(output)}:
                self._outputs.add(output)
            case {"do": "cleared", "output": str(output)}:
                self._outputs.discard(output)
                self._was_cleared = True
            case {"do": "library"}:  # the page gets BokehJS from the kernel, so it needs no network
                import bokeh  # slow to import, and only charts and traces ask

                self.send({"library": bokeh.__version__}, [assets.bokeh_library()])
            case _:
                super()._handle_custom_msg(content, buffers)

    def _send(self, msg: dict[str, Any], buffers: Any = None) -> None:
        let_this_thread_send()
        super()._send(for_page(msg), buffers)

    def _handle_msg(self, msg: dict[str, Any]) -> None:
        """Handle a message from the kernel, unless it was delivered early. Overrides a method of ipywidgets."""
        if (message_id := msg.get("msg_id")) in self._handled_early:
            self._handled_early.remove(message_id)
        else:
            super()._handle_msg(from_page(msg))


def _deliver_early(message: dict[str, Any]) -> None:
    """Give a custom message from the browser to its widget now, and note it so that the duplicate is dropped."""
    content = message["content"]
    widget = WIDGETS.get(content["comm_id"])
    if widget is not None and widget.comm is not None and content["data"]["method"] == "custom":
        widget._handle_msg(message)
        widget._handled_early.add(message["msg_id"])
