"""Decide what may be shown of an item, and of an error that may quote it, outside the graph.

Items appear in logs, in the console and over HTTP. A user with confidential data gives `Graph(redact=…)` a function
that says what may be seen. The default is `show_item`, so `redact is show_item` means that nothing is confidential.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from streamweave_lab.errors import (
    BrokenRuleError,
    CallTimeoutError,
    ConfigError,
    DrilledError,
    HoldFullError,
    MissingExtraError,
    NoEventTimeError,
    NotAwaitedError,
    SetAsideError,
    StateError,
    WorkerLostError,
    user_failure,
)
from streamweave_lab.graph.batch import Failure
from streamweave_lab.masking.hiding import hide_undeclared
from streamweave_lab.showing import Advice, error_chain, show_briefly, show_error, show_frames, show_traceback

Redact = Callable[[str, Any], Any]
"""A function `redact(port, item)`, such as `redact("parse.out", row)`, that returns what may be shown of the item."""

QUOTE_NO_ITEM = (
    BrokenRuleError,
    CallTimeoutError,
    ConfigError,
    DrilledError,
    HoldFullError,
    MissingExtraError,
    NoEventTimeError,
    NotAwaitedError,
    SetAsideError,
    StateError,
    WorkerLostError,
)
"""Errors of this package whose text never quotes an item."""

TELLING_WORDS = (
    r"passw|passphrase|pwd|secret|token|credential|auth(?!or\b)|cookie|(?:api|access|account|private)[-_]?key"
)
"""A regular expression for the words that suggest a secret in the name of a variable or setting."""
_SECRET_NAME = re.compile(TELLING_WORDS, re.IGNORECASE)


def is_secret_name(name: str) -> bool:
    """Return whether a value of this name is probably a secret."""
    return bool(_SECRET_NAME.search(name))


def show_item(_port: str, item: Any) -> str:
    """Return at most 200 characters of the item's `repr`, with brief times. Graphs use this unless given another."""
    return hide_undeclared(show_briefly(item))


def redact_item(redact: Redact, port: str, item: Any) -> Any:
    """Return what `redact` makes of an item. If it raises an exception, return only a note about that."""
    try:
        return redact(port, item)
    except user_failure() as error:
        return f"<not shown: the graph's redact raised {type(error).__name__}>"


def redact_row(redact: Redact, port: str, item: Any) -> Any:
    """Return what `redact` makes of a table's row. The caller must pass any error in it through `redact_error`.

    Most functions are written for rows, and pass a `Failure` on as it is, or raise. Such a function then gets the
    refused item itself.
    """
    if type(item) is not Failure:
        return redact_item(redact, port, item)
    try:
        if (shown := redact(port, item)) is not item:
            return shown
    except user_failure():
        item = replace(item, time=None)  # it comes from the item, and nothing has allowed it
    return replace(item, item=redact_row(redact, port, item.item))


def redact_error(redact: Redact, error: BaseException) -> str:
    """Return the error's `repr` or, if the graph has its own `redact`, only its type: the text may quote an item.

    Three kinds of text are always shown: the operating system's for an OSError, that of the errors in `QUOTE_NO_ITEM`,
    and that of an `Advice` without what it quotes.
    """
    if redact is show_item or isinstance(error, QUOTE_NO_ITEM):
        return show_error(error)
    # An Advice is an error of this package that quotes outside text only in parentheses.
    if isinstance(error, Advice):
        return without_quotes(show_error(error))
    text = "<not shown: the graph redacts>"
    if isinstance(error, OSError) and error.errno is not None:
        text = repr(os.strerror(error.errno))
    return f"{type(error).__name__}({text})"


def without_quotes(advice: str) -> str:
    """Return the text of an `Advice` without what stands in parentheses, also if it was cut off inside them."""
    return re.sub(r" \(.*(\)|…$)", "", advice, flags=re.DOTALL)


def redact_traceback(redact: Redact, error: BaseException) -> str:
    """Return the traceback of an error and its causes. If the graph has its own `redact`, leave out their texts."""
    if redact is show_item:
        return show_traceback(error)
    return "\n".join(f"{show_frames(each)}{type(each).__name__}\n" for each in reversed(list(error_chain(error))))
