"""Change the configuration of a run.

Read `changes.py` first.
"""
