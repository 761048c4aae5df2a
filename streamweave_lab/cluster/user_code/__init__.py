"""One version of the user's code in a run: the coordinator gathers it at the start, and each worker loads that.

Read `gather.py` first.
"""
