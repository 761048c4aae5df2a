"""JSONLinesFile, whose files can be read while they grow. Read `sink.py` first.

On one event loop, `journal.py` writes lines at once, through `file_series.py`. On the shards of a cluster,
`destination.py` writes them after each checkpoint. `taking_back.py` rolls both back to a savepoint.
"""
