"""Rolling, which gives each row aggregates of the rows before it.

Read `rolling.py` first: it puts the rows in order. `frames.py` calculates with the recent rows of one key.
"""
