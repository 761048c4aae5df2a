"""Restart failed nodes, and clean up after them.

Read `restarts.py` first.
"""
