"""The kernel's side of the console's panels.

Read `drawer.py` first.
"""
