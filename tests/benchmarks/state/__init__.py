"""The cost of many keys, of checkpoints and of the record. Read `checkpoints.py` first."""
