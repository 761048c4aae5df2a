"""Read the live objects of a run, and turn them into its Status: the frozen document that every view shows.

These modules only read, and may do so from any thread. The rules that judge the figures are in `status/`.

The run may change a collection meanwhile, so copy it in one step: with `list(queue)`, or `table.copy().items()`.
Another thread can run in the middle of `list(islice(queue, n))`, and in Python 3.11 also of `tuple(queue)` and
`list(table.items())`, which may start the garbage collector.

Read `build_status.py` first.
"""
