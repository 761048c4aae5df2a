"""Parquet and Arrow: files that are stored by columns."""
