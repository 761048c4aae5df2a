"""The synchronous heart of one run: its nodes, the channels between them, and whose turn it is.

Nothing here does I/O or waits. Read `turns.py` first, and then `runners/node.py`.
"""
