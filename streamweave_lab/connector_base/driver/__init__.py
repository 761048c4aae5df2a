"""The driver of a sink: its thread, retries, refusals and backpressure.

It writes **at once** if a resume can take the rows back, or if nothing can be resumed. Otherwise the rows are a part of
the checkpoint, and it writes them **after the commit**.
"""
