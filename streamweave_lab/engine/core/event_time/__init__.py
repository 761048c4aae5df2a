"""Event times, watermarks and late items.

Read `watermarks.py` first.
"""
