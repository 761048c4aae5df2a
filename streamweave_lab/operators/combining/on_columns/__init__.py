"""The joins by event time, for batches of columns. Read `held.py` first.

All three do the same: they keep the rows of each input sorted by time, look for each row of one input among those of
the other with its key and in a range of times, and send the matches side by side. They differ in the range, and in
when they look. Only a run that uses columns imports this package, because it needs NumPy and pyarrow.
"""
