"""Pause a run before an item that meets a condition.

Read `breakpoint.py` first. `search.py` finds the item in a batch, and `comparison.py` is a condition as data.
"""
