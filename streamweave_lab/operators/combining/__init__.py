"""Nodes that combine several streams: Merge, Zip, the joins, Enrich and CombineLatest.

Read `merge.py` first. `holding.py` has the base class of those that wait for event time.
"""
