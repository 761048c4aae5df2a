"""Combine the Statuses of shards.

Read `combined.py` first.
"""
