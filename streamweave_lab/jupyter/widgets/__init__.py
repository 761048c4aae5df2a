"""The single widgets, which users get as `sw.widgets`.

The console of the run reads it and draws these widgets, also if it is not shown itself. `kinds.py` has the widgets,
`followers.py` passes the console's reads on to their traits, and `still.py` has their static versions.

Read `single.py` first.
"""
