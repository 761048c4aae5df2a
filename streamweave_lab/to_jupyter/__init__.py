"""The only way from the lower packages up to `jupyter`: it lets runs and nodes show themselves in a notebook.

Read `display.py` first.
"""
