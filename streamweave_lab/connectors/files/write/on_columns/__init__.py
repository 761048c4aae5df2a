"""Encode a batch of columns into exactly the bytes that its rows would give. Read `joining.py` first.

So files, spools and checkpoints do not show whether a sink got rows or columns. `texts.py` makes lines of CSV and JSON,
and `packed.py` the staged rows of Parquet and Arrow files. These modules need NumPy and pyarrow.
"""
