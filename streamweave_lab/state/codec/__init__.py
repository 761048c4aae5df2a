"""Turn state into bytes and back.

Read `codec.py` first.
"""
