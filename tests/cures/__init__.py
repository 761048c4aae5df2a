"""Evidence for advice: plant a cause in a random graph, take the offer, and see from outside whether it has helped.

`slow_calls.py` and `event_time.py` draw the graphs, and judge them by what their sinks get. `trials.py` runs one in
virtual time. `python -m tests.cures` prints the figures of docs/performance.md.
"""
