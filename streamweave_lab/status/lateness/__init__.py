"""Tell how late the items of a node came, and which `lag=` on the sources would have kept them.

Read `figures.py` first.
"""
