"""The command `streamweave-lab top`, which shows a run of another process live in the terminal.

Read `command.py` first. It has the loop that reads the run's status and the keys, and `view.py` draws each frame.
"""
