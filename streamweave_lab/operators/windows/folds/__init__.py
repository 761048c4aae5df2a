"""Folds, which aggregate the items of a window or a key.

Read `folds.py` first.
"""
