"""The rules for values that expressions, keys, joins and aggregates share. They are SQL's wherever Python's mislead.

Read `kinds.py` first. `missing.py`, `equality.py` and `ordering.py` each settle one question. `comparing.py`,
`calculating.py` and `casting.py` have the operators, and `texts.py`, `dates.py` and `time_texts.py` the methods.
`node_warnings.py` delivers the warnings about ambiguous values.
"""
