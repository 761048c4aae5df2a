"""Find the saved state of a graph in a store, keep copies of the shards' state, and switch a run over to it.

`moving/` converts a state for other shards or another version of the graph.

Read `finding.py` first. Every resume imports it, also on one event loop, so this file imports nothing.
"""
