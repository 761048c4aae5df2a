"""Session windows.

Read `session.py` first.
"""
