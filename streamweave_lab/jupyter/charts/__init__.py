"""Live Bokeh charts of what a node holds. The package `tables.charts` computes their points.

Read `chart.py` first.
"""
