"""Measure how late items come, so that a run can say which lag would have kept them.

An item is late if the watermark before it has reached the end of its window. But a node gets watermarks only between
batches, and need not get the item that moved one. So a source keeps the event times that are on their way in a `Trail`,
and the `Gauge` of a node finds its late items there.

Read `gauge.py` first.
"""
