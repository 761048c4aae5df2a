"""Capture and restore the state of one node.

Read `capture.py` first.
"""
