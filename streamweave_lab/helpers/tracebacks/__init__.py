"""Show users the frames of their own program, not those of this package, and debug a failure in them.

`own_line.py` finds the user's line. `script_end.py` finds out whether an exception has ended a script. Read
`frames.py` first.
"""
