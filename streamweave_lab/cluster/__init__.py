"""Run one graph on several shards: copies of the graph that each handle a part of the keys, and exchange items.

Read `start.py` first. `plan/` decides what runs where, `coordinator/` steers the run from the user's process, `shard/`
runs a shard in a worker, and `exchange/` carries items between shards.
"""
