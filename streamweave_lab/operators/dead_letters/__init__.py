"""DeadLetters: the sink that keeps refused items until they are reprocessed or discarded.

Read `node.py` first. `engine/repair/` has the verbs that take items out of it.
"""
