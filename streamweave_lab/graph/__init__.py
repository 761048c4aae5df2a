"""A graph as a value: its nodes, ports and edges, the checks when it is built, and its drawings. Nothing runs here.

To "draw" a graph means to build it with `>>`. Read `node.py` first, then `source.py` and `graph.py`.
"""
