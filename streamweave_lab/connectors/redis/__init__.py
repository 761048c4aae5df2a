"""The source Redis and the sink RedisStream, for Redis streams. Read `source.py` first.

The source reads with `reader.py` and `position.py`, and the sink writes with `destination.py`.
"""
