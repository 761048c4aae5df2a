"""Find the user's line in a stack of frames."""

from __future__ import annotations

from collections.abc import Iterable
from dis import opmap
from types import CodeType, FrameType
from typing import NamedTuple

Places = tuple[tuple[str, str], ...]
"""How the names of files begin, and whose code these are. The first that fits counts; other files are the user's."""
USER, PACKAGE, LIBRARY, CALLER = "user", "package", "library", "caller"
"""CALLER is the code that gives a node its turn. The frames below it, such as the user's `main`, are not the node's."""
_RESUME = opmap["RESUME"]


class Spot(NamedTuple):
    """A line of the user's code. Without `code` it is the time outside such code."""

    code: CodeType | None = None
    line: int = 0
    calls: str = ""
    """The library's "module:function" that is at work for it."""
    only_begins: bool = False
    """Whether its function was just called or resumed, so that the time is that of what ran before."""


class Owners(dict[str, str]):
    """Says whose code a file is."""

    def __init__(self, places: Places) -> None:
        self._places = places

    def __missing__(self, file: str) -> str:
        self[file] = owner = next((owner for start, owner in self._places if file.startswith(start)), USER)
        return owner

    def spot_of(self, frames: Iterable[FrameType], *, is_running: bool = True) -> Spot:
        """Return the innermost line of the user's. The innermost frame comes first."""
        library = None
        for frame in (rest := iter(frames)):
            owner = self[frame.f_code.co_filename]
            if owner == USER:
                code, only_begins = frame.f_code, is_running and _only_begins(frame)
                if only_begins and self.spot_of(rest).code is None:
                    return Spot()
                return Spot(code, _line_of(frame), _name_of(library), only_begins)
            if owner == CALLER:
                break
            if owner == LIBRARY:
                library = frame
        return Spot(None, 0, _name_of(library))


def stack_of(frame: FrameType | None) -> Iterable[FrameType]:
    """Yield a frame and its callers."""
    while frame is not None:
        yield frame
        frame = frame.f_back


def _line_of(frame: FrameType) -> int:
    """Return a frame's line. An instruction that has none, as at the end of some loops, counts for the line before."""
    earlier = (line for start, _, line in frame.f_code.co_lines() if start <= frame.f_lasti and line)
    return frame.f_lineno or [frame.f_code.co_firstlineno, *earlier][-1]


def _only_begins(frame: FrameType) -> bool:
    return frame.f_lasti < 0 or frame.f_code.co_code[frame.f_lasti] == _RESUME


def _name_of(frame: FrameType | None) -> str:
    return "" if frame is None else f"{frame.f_globals.get('__name__')}:{frame.f_code.co_qualname}"
