"""Start a run, up to its first item.

Read `start.py` first.
"""
