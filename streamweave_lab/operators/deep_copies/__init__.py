"""Deep copies of a node's state, and of the values that a node both sends and keeps. Read `copies.py` first."""
