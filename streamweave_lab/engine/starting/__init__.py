"""Start a run, up to its first item: on a running loop, in a thread, or in virtual time for `run_to_end()`.

Read `start.py` first.
"""
