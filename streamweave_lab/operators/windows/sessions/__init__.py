"""Session windows, which group the items of a key until it pauses for a given gap or longer.

Read `session.py` first.
"""
