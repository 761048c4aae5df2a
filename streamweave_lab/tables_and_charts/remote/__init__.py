"""Send the tables and charts of a run to another process as JSON.

Read `served_chart.py` first.
"""
