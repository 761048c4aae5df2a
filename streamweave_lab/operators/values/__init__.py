"""Copy values, calculate with times, and turn results into tables.

Read `copies.py` first.
"""
