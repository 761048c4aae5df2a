"""`partition_by=` of the file sinks: one file at a time for each value of some fields. Read `paths.py` first.

This is the mechanism of `spooled/` with several spools being filled at once. `open_parts.py` gives each row its spool,
and `periods.py` says when event time has passed a day. `journal.py` writes on one event loop, and `destination.py` on
shards. `spools.py` names the finished files, `notes.py` proves whose they are, and `recovery.py` takes them back.
"""
