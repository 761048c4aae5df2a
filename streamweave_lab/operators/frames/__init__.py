"""`MapBatches`, which gives a user's function many rows as one table. Read `map_batches.py` first."""
