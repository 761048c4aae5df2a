"""Sliding windows whose aggregates can be merged: an item goes into one slice of time, not into each window.

Read `state.py` first.

`slice.py` numbers and stores the slices, `stacks.py` chooses the order of the merges, `merging.py` merges two
accumulators, and `state_view.py` shows the open windows to the user.
"""
