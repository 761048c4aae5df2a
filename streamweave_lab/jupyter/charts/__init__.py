"""Live Bokeh charts of what a node holds. The package `tables_and_charts.charts` computes their points.

Read `chart.py` first.
"""
