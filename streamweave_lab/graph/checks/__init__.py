"""Check a graph when it is drawn and before it starts.

Read `structure.py` first.
"""
