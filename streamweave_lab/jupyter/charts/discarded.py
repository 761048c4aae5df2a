"""Find out from its bytecode whether a caller throws away the result of its call.

`plot()` uses this to show its chart when it stands alone on a line in the middle of a notebook cell.
"""

from __future__ import annotations

from opcode import opmap
from types import FrameType

from streamweave_lab.helpers.platforms.hosts import display, in_kernel


def show_if_discarded(widget: object, caller: FrameType | None) -> None:
    """Show a widget in the notebook if the caller of `plot` throws it away, as in the middle of a cell."""
    if in_kernel() and caller is not None and discards_result(caller):
        display(widget)


def discards_result(caller: FrameType) -> bool:
    """Return whether the call that a frame is making is a statement of its own.

    The last line of a cell is not one, because the notebook passes its value on to be shown.
    """
    # An instruction has two bytes, the opcode first. CACHE entries are padding, and POP_TOP drops a result.
    following = caller.f_code.co_code[caller.f_lasti + 2 :: 2]
    next_opcode = next((code for code in following if code != opmap["CACHE"]), None)
    return next_opcode == opmap["POP_TOP"]
