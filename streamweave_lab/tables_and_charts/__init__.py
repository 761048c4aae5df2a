"""Read the rows of a node for tables and charts, without Jupyter or Bokeh.

Read `rows.py` first.
"""
