"""The HTTP API of a run. `server/` offers it for `run.serve()`, and `client/` uses it for `sw.attach(url)`.

`models.py` has the JSON bodies, and `problems.py` the error answers. Read `models.py` first.
"""
