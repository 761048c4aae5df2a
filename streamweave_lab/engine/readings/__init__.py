"""Read the figures of a run for its Status.

Read `build_status.py` first.
"""
