"""Compare the working tree with another commit. Read `against.py` first."""
