"""Keep JSON's null in the messages of widgets.

JupyterLite's kernel converts messages with Pyodide instead of JSON. So null would arrive as an object that is not None,
and None would leave as JavaScript's undefined.
"""

from __future__ import annotations

import sys
from typing import Any

from streamweave_lab.helpers.platforms import IN_BROWSER

_NULL = getattr(sys.modules["pyodide.ffi"], "jsnull", None) if IN_BROWSER else None


def from_page(message: Any) -> Any:
    """Return a message that a widget has received, with None for each null."""
    return _replaced(message, _NULL, None) if IN_BROWSER else message


def for_page(message: Any) -> Any:
    """Return a message in which the page will find null for each None."""
    return _replaced(message, None, _NULL) if IN_BROWSER else message


def _replaced(value: Any, old: object, new: object) -> Any:
    if isinstance(value, dict):
        return {key: _replaced(each, old, new) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [_replaced(each, old, new) for each in value]
    return new if value is old else value
