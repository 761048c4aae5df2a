"""The coordinator, which keeps the shards running from the user's process.

Read `coordinator.py` first. `placement.py` decides which worker gets which shard, and `standby.py` takes over.
"""
