"""The driver of a `DestinationSink`: it keeps the rows, writes them in a thread, retries, and counts each row.

There are two drivers. `at_once.py` writes rows as they come, if a resumed run can remove them again or if there are no
checkpoints. Otherwise `after_commit.py` saves the rows in the next checkpoint, and writes them when that is committed.
`staged.py` is its variant for object stores and lake tables, whose checkpoints name staged files in place of rows.

Read `common.py` first: it has their base class.
"""
