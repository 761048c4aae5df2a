"""Show users the frames of their own program, not those of this package."""

from __future__ import annotations

from pathlib import Path
from types import TracebackType

from streamweave_lab.errors import StreamweaveError

_PACKAGE = str(Path(__file__).parent)


def without_own_frames(error: StreamweaveError) -> StreamweaveError:
    """Remove this package's frames from an error and its cause. A cause that has no other frames keeps them."""
    error.__traceback__ = _frames_of_others(error.__traceback__)
    cause = error.__cause__
    if cause is not None:
        theirs = _frames_of_others(cause.__traceback__)
        if theirs is not None or isinstance(cause, StreamweaveError):
            cause.__traceback__ = theirs
    return error


def _frames_of_others(trace: TracebackType | None) -> TracebackType | None:
    if trace is None:
        return None
    rest = _frames_of_others(trace.tb_next)
    if trace.tb_frame.f_code.co_filename.startswith(_PACKAGE):
        return rest
    return TracebackType(rest, trace.tb_frame, trace.tb_lasti, trace.tb_lineno)
