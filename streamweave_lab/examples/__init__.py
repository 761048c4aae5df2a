"""Example graphs on real data, and a live feed to practise with."""

from streamweave_lab.examples.live_feed import LiveFeed

__all__ = ["LiveFeed"]
