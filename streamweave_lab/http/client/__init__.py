"""Control a run of another process over HTTP.

Read `remote_run.py` first.
"""
