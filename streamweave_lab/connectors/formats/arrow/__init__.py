"""Convert between Python values and Arrow, for Parquet and Arrow files. Read `values.py` first.

Sources use `values.py`, `readable.py` and `pandas_metadata.py`. Sinks use `types.py` and `cells.py`.
"""
