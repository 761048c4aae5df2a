"""SQLiteTable, the sink for a table of a SQLite file. Read `table.py` first.

On one event loop, `undoable.py` writes rows at once, and `journal.py` lets a resume delete the later ones. On the
shards of a cluster, `destination.py` writes them after each checkpoint.
"""
