"""Combine the Statuses of shards, the parallel copies of a graph, into one Status of the whole run.

Read `combined.py` first.
"""
