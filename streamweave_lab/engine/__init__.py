"""Runs a graph on one event loop: the run that users hold, its verbs (drain, suspend, stop …), and its life cycle.

`local_run.py` has the object that `graph.start()` returns. Behind it an Execution connects the core, which moves the
items, with checkpoints, events and the Status. Read `execution.py` first.
"""
