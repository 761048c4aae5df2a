"""Windows that take a batch as NumPy columns, which is much faster than taking its rows one by one.

Read `taking.py` first.

The state is the same as for rows, or a packed form of it (`packing.py`), so a Window can change between the two with
every batch. `needs.py` says whether a Window can take columns at all. `placing.py`, `sliding.py`, `slices.py` and
`sessions.py` find the windows of the rows, and `folding.py` updates their accumulators. Windows without such code get
rows from `few_rows.py`. `packed_slices.py` merges the slices of many keys. Many results leave as columns, which
`results.py` makes.
"""
