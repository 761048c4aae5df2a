"""A Status as plain text.

Read `summary.py` first.
"""
