"""The store in PostgreSQL.

Read `store.py` first.
"""
