"""The runners. Each node of a run has one, which feeds it from its channels, and each kind of node has its own class.

Read `node.py` first.
"""
