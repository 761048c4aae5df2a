"""The synchronous heart of one run: its nodes, the channels between them, and whose turn it is.

The scheduler itself does no I/O, but `runners/` also has the tasks, threads and processes that work and wait for nodes.
Read `turns.py` first, and then `runners/node.py`.
"""
