"""Replay, the source for iterables and tables.

Read `replay.py` first.
"""
