"""`graph.trace()`: run the first items one at a time, record their ways, and answer where each went and came from.

Read `steps.py` first: it has what is recorded. `running.py` runs `copies.py` of the nodes unless `refusals.py` objects,
and `runners.py` records what they do. `lineage.py` knows for each kind of node which items made a result, with the help
of `users_code.py`, and `lateness.py` why an item was late. `trace.py` has the object that users get, `finding.py` finds
the item that they mean, and `answers.py` has the answers.
"""
