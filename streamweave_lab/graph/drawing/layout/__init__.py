"""Decide where cards and wires lie in a drawing of a limited width. The same graph always gets the same layout.

Read `place.py` first. `choose.py` tries it with several directions and sizes of cards.

The console lays a graph out in the browser, at any width and without a kernel. So each module here has a twin in
`frontend/src/console/graph/layout/`. Both work in whole pixels, and a browser test compares their results.
"""
