"""The meaning of a value, which expressions, keys, joins and aggregates share. It is SQL's wherever Python's misleads.

Read `kinds.py` first. `missing.py`, `equality.py` and `order.py` each settle one question, and `calculating.py` and
`casting.py` make new values. Where a value is ambiguous, `doubts.py` warns.
"""
