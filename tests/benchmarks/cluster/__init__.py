"""Graphs on two workers. Read `cluster.py` first."""
