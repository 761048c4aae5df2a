"""One shard in a worker process: how it starts, follows the coordinator's orders, and commits to the store.

Read `hosted_shard.py` first.
"""
