"""Batches of items as Arrow columns, on which built-in nodes calculate with NumPy. Read `batch.py` first.

The code that handles one row at a time defines every result. Code here gives exactly that result, or raises
`NeedsRows` before it has changed anything; the engine then gives the node the same batch as a list of rows.
Only a run that uses columns imports this package, because it needs NumPy and pyarrow.
"""
