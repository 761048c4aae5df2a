"""Show users the frames of their own program, not those of this package, and debug a failure in them.

Read `frames.py` first.
"""
