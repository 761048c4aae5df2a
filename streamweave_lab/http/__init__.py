"""The HTTP API of a run. `server/` offers it for `run.serve()`, and `client/` uses it for `sw.attach(url)`.

`models.py` has the JSON answers, and `problems.py` those for errors. Read `models.py` first.
"""
