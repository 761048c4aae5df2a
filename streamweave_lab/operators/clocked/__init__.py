"""Nodes that go by the clock: Delay, Batches, Retry, Throttle and Debounce.

Read `delay.py` first.
"""
