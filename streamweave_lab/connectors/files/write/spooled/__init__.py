"""CSVFile, ParquetFile and ArrowFile, whose files appear only when they are whole. Read `spools.py` first.

Until then the rows wait in a *spool*, a hidden staging file. `journal.py` fills it on one event loop, and
`destination.py` on the shards of a cluster. `recovery.py` and `taking_back.py` mend the files for a resume or rollback.
"""
