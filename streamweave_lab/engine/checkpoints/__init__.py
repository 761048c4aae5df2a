"""Take, write and commit the checkpoints of a run.

Read `scheduler.py` first.
"""
