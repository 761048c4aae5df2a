"""Find the bottleneck of a run and what holds its event time back.

Read `causes.py` first.
"""
