"""One shard in a worker.

Read `hosted_shard.py` first.
"""
