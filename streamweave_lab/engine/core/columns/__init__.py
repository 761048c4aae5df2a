"""Run nodes on NumPy columns instead of lists of rows, where a source and the nodes after it allow that.

Read `plan.py` first.
"""
