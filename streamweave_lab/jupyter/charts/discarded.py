"""Find out whether a caller throws away the result of its call."""

from __future__ import annotations

from opcode import opmap
from types import FrameType


def discards_result(caller: FrameType) -> bool:
    """Return whether the call that a frame is making is a statement of its own.

    The last line of a cell is not one, because IPython passes its value on to be shown.
    """
    following = caller.f_code.co_code[caller.f_lasti + 2 :: 2]  # each instruction has two bytes
    return next((code for code in following if code != opmap["CACHE"]), None) == opmap["POP_TOP"]
