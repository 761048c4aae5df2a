"""Nodes whose items wait for the clock.

Read `delay.py` first.
"""
