"""Decide what may be shown of an item, and of an error that may quote it, outside the graph.

A user with confidential data gives `Graph(redact=…)` a function that says what may be seen. The default is
`show_item`, so `redact is show_item` means that nothing is confidential. No view calls the user's function itself: all
call `redact_item`, `redact_withheld` and `redact_error`, and then mask secrets in the text that they write.

SECURITY.md has the rules as users read them.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from errno import errorcode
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
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import (
    WithRemedy,
    error_chain,
    show_briefly,
    show_error,
    show_frames,
    show_traceback,
)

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


class Remark(str):
    """A note such as `<not shown>` that stands in the place of a value. Its `repr` has no quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str.__str__(self)


NOT_SHOWN = Remark("<not shown>")


class Withheld:
    """A key or a value of a node's state, as the graph's `redact` gets it. It is shown only if `redact` reveals it.

        def redact(port, item):
            if isinstance(item, sw.Withheld):
                return item.reveal() if port in ("totals.key", "totals.value") else item
            return {**item, "email": "…"}

    Keys and values are wrapped because they are not items. A `redact` that passes on whatever it does not know would
    otherwise show them. The `key` of a window's result or a Ranking comes in the same way, under the name of the node
    at whose port it is seen.
    """

    __slots__ = ("reveal",)

    def __init__(self, value: Any) -> None:
        self.reveal = lambda: value
        """Returns the key or the value."""

    def __repr__(self) -> str:
        return str(NOT_SHOWN)


def show_item(_port: str, item: Any) -> str:
    """Return at most 200 characters of the item's `repr`, with brief times. Graphs use this unless given another."""
    return hide_undeclared(show_briefly(item))


def redact_item(redact: Redact, port: str, item: Any) -> Any:
    """Return what may be shown of an item. Every view calls this. It never raises, and never changes the item."""
    from streamweave_lab.graph.items.redacting_parts import Redaction  # it imports msgspec

    try:
        return show_item(port, item) if redact is show_item else Redaction(redact, port).of(item)
    except user_failure() as error:  # such as an item that is nested too deeply
        return f"<not shown: reading the item raised {type(error).__name__}>"


def redact_withheld(redact: Redact, port: str, value: Any) -> Any:
    """Return a key or a value of a node's state if `redact` reveals it, and else NOT_SHOWN."""
    try:
        shown = redact(port, Withheld(value))
    except user_failure():  # most `redact` functions expect an item, and fail on a Withheld
        return NOT_SHOWN
    return NOT_SHOWN if isinstance(shown, Withheld) else shown


def redact_error(redact: Redact, error: BaseException) -> str:
    """Return the error's `repr` or, if the graph has its own `redact`, only its type: the text may quote an item.

    Three kinds of text are always shown: the operating system's for an OSError, that of the errors in `QUOTE_NO_ITEM`,
    and that of a `WithRemedy` without what it quotes.
    """
    if redact is show_item or isinstance(error, QUOTE_NO_ITEM):
        return show_error(error)
    # A WithRemedy is an error of this package that quotes outside text only in parentheses.
    if isinstance(error, WithRemedy):
        return without_quotes(show_error(error))
    text = "<not shown: the graph redacts>"
    if isinstance(error, OSError) and type(error.errno) is int and error.errno in errorcode:  # it may be any value
        text = repr(os.strerror(error.errno))
    return f"{type(error).__name__}({text})"


def without_quotes(advice: str) -> str:
    """Return the text of a `WithRemedy` without what stands in parentheses, also if it was cut off inside them."""
    return re.sub(r" \(.*(\)|…$)", "", advice, flags=re.DOTALL)


def redact_traceback(redact: Redact, error: BaseException) -> str:
    """Return the traceback of an error and its causes. If the graph has its own `redact`, leave out their texts."""
    if redact is show_item:
        return show_traceback(error)
    return "\n".join(f"{show_frames(each)}{type(each).__name__}\n" for each in reversed(list(error_chain(error))))
