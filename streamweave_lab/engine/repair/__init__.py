"""The verbs that repair a run: they act on its dead letters, and on its hanging calls.

Read `verbs.py` first.
"""
