"""`graph.trace()`: run the first items one at a time, record their ways, and answer where each went and came from.

Read `steps.py` first: it has what is recorded. `running.py` runs copies of the nodes, `runners.py` records what they
do, and `lineage.py` knows for each kind of node which items made a result. `trace.py` has the object that users get,
`finding.py` finds the item that they mean, and `answers.py` has the answers.
"""
