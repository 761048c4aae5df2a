"""Batches as Arrow columns. Only a run that uses them imports this package, because it needs NumPy and pyarrow.

Rows define every result. Code here gives exactly that result, or raises `NeedsRows` before it has changed anything.
"""
