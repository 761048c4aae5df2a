"""The verbs that repair a run: they act on its dead letters, and on its hanging calls.

Read `set_aside.py` first.
"""
