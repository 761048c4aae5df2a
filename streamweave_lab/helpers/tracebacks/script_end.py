"""Find out whether a script is ending with the exit code 0. Python does not tell that to an `atexit` hook.

Two ends can be observed: the script's outermost frame has returned, or Python has taken the code of a `sys.exit(0)`.
The code of a `raise SystemExit(…)` cannot be seen, so that end never counts as 0.
"""

from __future__ import annotations

import atexit
import builtins
import sys
from functools import wraps
from opcode import opname
from threading import main_thread
from traceback import walk_stack
from types import FrameType
from typing import Any, NoReturn

_python_exit = sys.exit


class Script:
    """What is known of the script that has imported this package."""

    frame: FrameType | None = None
    """Its outermost frame; None if its end is not watched."""
    has_run = False
    """Whether it has started a run. Until then `sys.exit` raises exactly what it always does."""
    has_exited_with_zero = False


def watch_script_end() -> None:
    """Begin to watch. The import does this, because `sys.exit(main())` looks the function up before a run starts."""
    if not hasattr(sys, "ps1") and "pytest" not in sys.modules:  # these decide on the exit code themselves
        innermost = sys._current_frames().get(main_thread().ident or 0)  # another thread may be importing
        Script.frame = innermost and list(walk_stack(innermost))[-1][0]
        atexit.register(setattr, Script, "frame", None)  # the frame would keep the script's files from being closed
        sys.exit = _exit


def ends_with_zero() -> bool:
    """Return whether the exit code is known to be 0. Call this in an `atexit` hook."""
    if Script.frame is None:
        return False
    last_instruction = opname[Script.frame.f_code.co_code[Script.frame.f_lasti]]
    return last_instruction.startswith("RETURN_") or Script.has_exited_with_zero


class SystemExit(builtins.SystemExit):  # noqa: A001 - messages show the name of the class
    """The exception of `sys.exit(0)`. A script may catch it, so it notes its code only when Python itself asks."""

    __module__ = "builtins"  # or `user_failure` would take it for a signal of the engine

    def __reduce__(self) -> tuple[Any, ...]:
        return builtins.SystemExit, self.args

    def __getattribute__(self, name: str) -> Any:
        value = super().__getattribute__(name)
        if name == "code" and sys._getframe().f_back is None:
            Script.has_exited_with_zero = value in (0, None)
        return value


@wraps(_python_exit)
def _exit(*status: Any) -> NoReturn:
    try:
        if Script.has_run and status in ((), (None,), (0,)):
            raise SystemExit(*status)
        _python_exit(*status)
    except builtins.SystemExit as error:
        error.__traceback__ = None  # the caller's frame stays the last one, as with Python's own function
        raise
