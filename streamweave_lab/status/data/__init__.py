"""The answers about the data on an edge: its description, the changes between two of these, and a node's hot keys.

`engine/questions/data/` measures them. Read `description.py` first.
"""
