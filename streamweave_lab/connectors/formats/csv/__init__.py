"""Find the dialect of CSV text, and parse it. Read `parser.py` first.

It uses `detection.py` for the dialect and `records.py` to split lines. `blocks.py` is the fast way, through Arrow.
"""
