"""Jobs over tables, against Polars and other engines. Read `tables.py` first."""
