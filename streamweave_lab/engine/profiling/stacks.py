"""Find the line of the user's code in a stack of frames, so that a profile can count time for it.

Each file has an *owner*: the user, this package, or a library. Time in a library counts for the innermost line of the
user's that has called it. `sources.py` knows which folders have which owner.
"""

from __future__ import annotations

from collections.abc import Iterable
from dis import opmap, opname
from types import CodeType, FrameType
from typing import NamedTuple

USER = "user"
PACKAGE = "package"
LIBRARY = "library"
SCHEDULER = "scheduler"
"""The code that calls a node: our core, or asyncio. Frames further out, as the user's `main`, are not the node's."""

OwnerRules = tuple[tuple[str, str], ...]
"""Pairs of the start of a file's name and its owner. The first that fits counts; other files are the user's."""

_RESUME = opmap["RESUME"]
"""The instruction with which a function begins, or continues after `await` or `yield`."""
_RETURNS = ("RETURN_VALUE", "RETURN_CONST")


class Spot(NamedTuple):
    """A line of the user's code. Without `code`, it stands for the time outside such code."""

    code: CodeType | None = None
    line: int = 0
    calls: str = ""
    """The "module:function" of the library that the line has called; empty if it has called none."""
    is_function_entry: bool = False
    """Whether its function was only just called or resumed. The measured time then belongs to earlier code."""


class SpotTime(NamedTuple):
    """The seconds that a profile has found for a line."""

    spot: Spot
    seconds: float
    is_exact: bool
    """False if the time may belong to an earlier line."""


class Owners(dict[str, str]):
    """The owner of each file, by its name. It is found at the first look-up, and then cached."""

    def __init__(self, rules: OwnerRules) -> None:
        self._rules = rules

    def __missing__(self, file: str) -> str:
        self[file] = owner = next((owner for prefix, owner in self._rules if file.startswith(prefix)), USER)
        return owner

    def spot_of(self, frames: Iterable[FrameType], *, is_running: bool = True) -> Spot:
        """Return the innermost line of the user's code in `frames`, which are given from the innermost outwards.

        `is_running` is False for a stack that is blocked or waits, and so is not at the entry of a function.
        """
        library_frame = None
        outer_frames = iter(frames)
        for frame in outer_frames:
            owner = self[frame.f_code.co_filename]
            if owner == USER:
                is_entry = is_running and _is_at_entry(frame)
                # At a function's entry, the time was spent before the call. It counts for no line unless the user's
                # code is among the callers.
                if is_entry and self.spot_of(outer_frames).code is None:
                    return Spot()
                return Spot(frame.f_code, _line_of(frame), _function_name(library_frame), is_entry)
            if owner == SCHEDULER:
                break
            if owner == LIBRARY:
                library_frame = frame
        return Spot(calls=_function_name(library_frame))


def has_gone_on(frame: FrameType, instruction: int) -> bool:
    """Return whether a frame has left the `instruction` at which another thread saw it, or had returned by then."""
    return frame.f_lasti != instruction or opname[frame.f_code.co_code[instruction]] in _RETURNS


def _line_of(frame: FrameType) -> int:
    """Return a frame's line. An instruction that has none, as at the end of some loops, counts for the line before."""
    if line := frame.f_lineno:
        return line
    earlier_lines = [line for offset, _, line in frame.f_code.co_lines() if offset <= frame.f_lasti and line]
    return earlier_lines[-1] if earlier_lines else frame.f_code.co_firstlineno


def _is_at_entry(frame: FrameType) -> bool:
    return frame.f_lasti < 0 or frame.f_code.co_code[frame.f_lasti] == _RESUME


def _function_name(frame: FrameType | None) -> str:
    return "" if frame is None else f"{frame.f_globals.get('__name__')}:{frame.f_code.co_qualname}"
