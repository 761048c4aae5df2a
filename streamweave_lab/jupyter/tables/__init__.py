"""Live tables of what a node holds, and the base class that they share with charts.

Read `table.py` first.
"""
