"""Decide what runs where.

Read `spread.py` first.
"""
