"""The sinks that write tables of SQLite and PostgreSQL, each row once even after a crash. Read `destination.py` first.

It has what both databases share. `sqlite/` and `postgres/` each have their sink in `table.py`.
"""
