"""Reduce, Deduplicate and TopK on NumPy columns, with the same state and results as on rows.

Read `node.py` first. Only that file can be imported without NumPy.
"""
