"""Measure how late items come, so that a run can say which lag would have kept them.

An item is late if the watermark before it has reached the end of its window. But a node hears watermarks only between
batches, and need not get the item that moved one. So a source keeps the event times that are on their way in a `Trail`,
and the `Gauge` of a node looks its late items up there. Items on time cost nothing. Where the exact watermark cannot
be found, a later one counts, so that the advised lag is never too small.
"""
