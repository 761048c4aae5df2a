"""State that nodes keep by key: its tables, the expiry of idle keys, and its redistribution among shards.

Read `table.py` first. `keyed_step.py` has the base class for users' own keyed steps.
"""
