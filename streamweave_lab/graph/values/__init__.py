"""The meaning of a value, which expressions, keys, joins and aggregates share. It is SQL's wherever Python's misleads.

Read `kinds.py` first. `missing.py`, `equality.py` and `ordering.py` each settle one question. `comparing.py`,
`calculating.py` and `casting.py` have the operators. Where a value is ambiguous, `doubts.py` warns.
"""
