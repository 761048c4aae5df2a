"""Parts: named, reusable groups of nodes. A graph keeps only their names, so the engine sees ordinary nodes.

Read `part.py` first.
"""
