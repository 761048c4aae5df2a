"""The operations of `sw.col` expressions, with their types and their work. Read `table.py` first."""
