"""The runners: each kind of node has one, which takes its turns.

Read `node.py` first.
"""
