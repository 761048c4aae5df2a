"""Compute what a chart shows.

Read `plan.py` first.
"""
