"""Free the batches that the errors of rejected items would keep alive.

An error has a traceback, which holds the frames that it passed, and each frame holds its local variables and the frame
that called it. One of these variables is the whole batch. So a sink that collects a few rejected items would hold most
of the stream in memory.
"""

from __future__ import annotations

from inspect import CO_ASYNC_GENERATOR, CO_COROUTINE, CO_GENERATOR
from types import FrameType

_MAY_CONTINUE = CO_GENERATOR | CO_COROUTINE | CO_ASYNC_GENERATOR


class FailedFrames:
    """Clears the local variables of the engine's frames that called a failed function, once they have returned.

    The frames of the user's function keep theirs for debugging, and all frames still show in a traceback. A frame that
    is running cannot be cleared, so the frames of an error are cleared with the next error, or by `free`.
    """

    def __init__(self) -> None:
        self._last: FrameType | None = None
        """The frame that caught the last error. It may still be running."""

    def free_with_next(self, error: BaseException) -> None:
        """Free the frames of the error before this one, and remember those of `error` for the next call."""
        frame = None if error.__traceback__ is None else error.__traceback__.tb_frame
        if frame is not None and frame is not self._last:
            last = self._last
            self._last = frame
            _clear(last)

    def free(self) -> None:
        """Free the frames of the last error too. That is quickest while their batch is in the processor's cache."""
        _clear(self._last)


def _clear(frame: FrameType | None) -> None:
    """Clear the local variables of a frame and its callers, up to the first that is still running."""
    while frame is not None:
        if not frame.f_code.co_flags & _MAY_CONTINUE:  # clearing these would end them
            try:
                frame.clear()
            except RuntimeError:  # it is still running, and so are its callers
                return
        frame = frame.f_back
