"""What each operation of a `sw.col` expression takes, gives and does. Read `table.py` first."""
