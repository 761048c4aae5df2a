"""Assign, Select and Lookup: nodes that give each row other columns.

Read `base.py` first.
"""
