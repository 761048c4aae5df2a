"""Replace a run by a newer one of the same name, as when a notebook's cell is edited and run again.

Read `replace_run.py` first.
"""
