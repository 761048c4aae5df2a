"""`MapBatches`, which gives a user's function many rows as one table. Read `node.py` first."""
