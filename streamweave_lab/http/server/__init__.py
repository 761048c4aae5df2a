"""Serve a run over HTTP: health probes, metrics, its status, and commands such as drain.

`server.py` does that in a thread of its own, and `mounted.py` inside a user's web application. Both serve the same
table of endpoints. Read `routes.py` first.
"""
