"""Copy the user's nodes and values, and tell whether a value has changed.

Each run works on copies of its nodes, and `Part.copy` makes copies to draw. Read `first_values.py` first. The copies of
large state, which must not block the event loop, are in `operators/deep_copies/`.
"""
