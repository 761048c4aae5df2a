"""The base of all widgets here. The page's part of it is frontend/src/shared/hearing.ts."""

from __future__ import annotations

from typing import Any
from uuid import uuid4

import anywidget
import traitlets


class HearingWidget(anywidget.AnyWidget):
    """A widget whose page gets its messages even if its module took more than 2 s to load."""

    _id = traitlets.Unicode().tag(sync=True)
    """The widget's `model_id`, which anywidget does not tell the page."""

    def __init__(self, **traits: Any) -> None:
        own = uuid4().hex
        super().__init__(model_id=own, _id=own, **traits)
