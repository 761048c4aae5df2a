"""The *verbs* of a run: the methods that act on it, such as `drain` and `configure`.

Read `table.py` first.
"""
