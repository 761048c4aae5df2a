"""The shared code of the sources for Parquet, Arrow, Excel and JSON array files. Read `source.py` first."""
