"""What a `Collect` holds: rows, and batches of columns that become rows only on demand. Read `items.py` first."""
