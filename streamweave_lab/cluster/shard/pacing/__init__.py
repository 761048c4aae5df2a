"""When the shards of a worker commit: soon if items wait to be sent, regularly while they work, and not while idle.

Read `pacer.py` first.
"""
