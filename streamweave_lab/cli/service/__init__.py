"""Run a graph as a process of its own, for `streamweave-lab run`: with progress, signals and an HTTP server.

Read `service.py` first. Three files handle signals, in the order of time: `early_signals.py` before the run exists,
`signals.py` while it runs, and `last_resort.py` if it does not end in time.
"""
