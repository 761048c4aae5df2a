"""The configuration of a run on disk: its history, and reloading when files change.

Read `watch.py` first.
"""
