"""Watch and control a run of another process over HTTP, as `sw.attach(url)` does.

Read `remote_run.py` first.
"""
