"""The machinery of sources that read several *splits*: timelines such as a folder's files or a topic's partitions.

Each split is read by itself, and the source sends the items of all splits merged by event time.

Read `splits.py` first: it chooses what is read and sent next. `split.py` is the buffer of one split. `in_splits.py`
connects these to the engine, and `source.py` and `reader.py` are the public classes on top of that.
"""
