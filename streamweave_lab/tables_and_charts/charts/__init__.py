"""Compute what a chart shows, with NumPy alone.

`plan.py` chooses the columns, `reading.py` reads rows into the arrays of `points.py`, `thinning.py` and `bars.py`
reduce these to what can be drawn, `drawing.py` adds the texts, and `changes.py` finds what a browser lacks.

Read `plan.py` first.
"""
