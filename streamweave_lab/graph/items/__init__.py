"""Read, copy and redact the items of a graph.

Read `item_fields.py` first.
"""
