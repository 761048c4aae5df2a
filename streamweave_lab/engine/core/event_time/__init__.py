"""Give items their event times, send watermarks, measure late items, and warn of times that look wrong.

Read `watermarks.py` first.
"""
