"""The events of a run, and its record.

Read `event_log.py` first.
"""
