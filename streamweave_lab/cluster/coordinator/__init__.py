"""The coordinator, which keeps the shards running from the user's process.

Read `coordinator.py` first.
"""
