"""Find a hint that a failing call has changed its item in place. Nothing has a copy with which to compare that."""

from __future__ import annotations

import linecache
import re
from traceback import walk_tb

from streamweave_lab.tracebacks.own_line import Owner, owner_of

_CHANGE = r"\bdel {0}\b|\b{0}(\[[^\]]*\]|\.\w+)+ *[-+*/%|&]*=(?!=)|\b{0}\.(pop|update|append|extend|remove|clear)\("


def seems_to_have_changed(item: object, error: BaseException) -> bool:
    """Return whether a line of the user's before the failing one assigns to a part of `item`, or removes one."""
    for frame, failing in walk_tb(error.__traceback__):
        code = frame.f_code
        if owner_of(code.co_filename) is Owner.USER:
            before = "".join(linecache.getlines(code.co_filename)[code.co_firstlineno : (failing or 1) - 1])
            names = [name for name, value in frame.f_locals.items() if value is item]
            if any(re.search(_CHANGE.format(re.escape(name)), before) for name in names):
                return True
    return False
