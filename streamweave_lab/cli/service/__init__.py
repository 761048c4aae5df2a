"""Run a graph as a process of its own.

Read `service.py` first.
"""
