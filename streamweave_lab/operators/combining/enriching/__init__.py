"""The two modes of `Enrich`, as functions that work on the node's state.

Read `by_arrival.py` first.
"""
