"""Nodes with several inputs.

Read `merge.py` first.
"""
