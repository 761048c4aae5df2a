"""Continue a graph from saved state: check that the state fits, rehearse the resume, and say what has changed.

This folder knows only the state of one event loop. `launch/resume.py` finds the state, and has the package `cluster`
move it first if worker processes have saved it.

Read `resume.py` first.
"""
