"""Show users the frames of their own program, not those of this package, and debug a failure in them."""

from streamweave_lab.tracebacks.frames import without_own_frames

__all__ = ["without_own_frames"]
