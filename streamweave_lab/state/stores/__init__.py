"""The stores for checkpoints.

Read `folder.py` first.
"""
