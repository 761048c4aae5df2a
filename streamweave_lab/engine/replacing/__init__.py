"""Replace a run by a newer one of the same name.

Read `replace_run.py` first.
"""
