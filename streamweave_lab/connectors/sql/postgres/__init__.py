"""PostgresTable, the sink for a table of a PostgreSQL database. Read `table.py` first.

On one event loop, `undoable.py` writes rows at once, and `journal.py` lets a resume delete the later ones. On the
shards of a cluster, `destination.py` writes them after each checkpoint; it also has the statements that both use.
"""
