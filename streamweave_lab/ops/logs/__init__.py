"""Write the events of runs as structured logs.

Read `logs.py` first.
"""
