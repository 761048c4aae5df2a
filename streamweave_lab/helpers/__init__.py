"""Small tools that all other packages use. They know nothing of graphs and runs.

There are the clock, durations, threads, optional packages, safe texts of values, and short tracebacks. Read `clock.py`
and `showing.py` first.
"""
