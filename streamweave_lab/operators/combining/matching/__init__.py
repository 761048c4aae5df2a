"""The parts that all joins share: how keys match, and how matched items become flat rows.

Read `keys.py` first.
"""
