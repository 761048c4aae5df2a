"""Turn state into bytes and back.

Read `codec.py` first. `values.py` translates each type. `objects.py` takes classes apart, and numbers the types.
"""
