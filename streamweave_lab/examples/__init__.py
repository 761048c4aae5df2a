"""Example graphs, sample data and small practice servers, for the README and the lesson notebooks.

Read `flights.py` first.
"""

from streamweave_lab.examples.live_feed import LiveFeed

__all__ = ["LiveFeed"]
