"""Describe the items that pass a port, and find the hot keys of a node.

A `DataLook` listens at some ports and keeps a sample. For a description, each item becomes a flat row, and a
`LookTally` counts the values of these rows. Shards send their tallies, which add up.

Read `look.py` first, and then `describe.py`.
"""
