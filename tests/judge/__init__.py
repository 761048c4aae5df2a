"""An outside judge: random questions about random tables, answered by a graph and by DuckDB.

A seed draws tables (`tables.py`), a format for each (`saving.py`), and a question as Python and as SQL (`questions/`).
Some cases have one planted trouble (`troubles.py`). The graph runs on rows, on columns and on shards (`ways.py`), and
each answer gets a verdict (`verdicts.py`). `test_differences.py` lists where we differ from DuckDB on purpose.

    python -m tests.judge --cases 500 --seed 0    # the share of each outcome, and the seeds that fail
    python -m tests.judge --show 17               # one case as a program, with its SQL and the answers
"""
