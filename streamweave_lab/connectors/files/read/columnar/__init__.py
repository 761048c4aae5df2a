"""The sources for Parquet and Arrow, whose files are stored by columns. Read `sources.py` first."""
