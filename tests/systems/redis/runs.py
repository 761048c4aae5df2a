"""What the tests of Redis share."""

import streamweave_lab as sw
from streamweave_lab import connectors as c


def numbers(*span):
    return [{"n": str(n)} for n in range(*span)]


def read(server, streams, **options):
    """Return the items and the failures of a bounded run."""
    source = c.Redis("in", getattr(server, "address", server), streams, follow=False, **options)
    run = sw.Graph("read", source >> sw.Collect("good"), source.error >> sw.Collect("bad")).run_to_end()
    return run["good"].items, run["bad"].items


def write(server, stream, items, **options):
    """Return the failures of a run that writes items."""
    sink = c.RedisStream("out", getattr(server, "address", server), stream, **options)
    return sw.Graph("write", sw.Replay("in", items) >> sink, sink.error >> sw.Collect("bad")).run_to_end()["bad"].items


def texts(run, event):
    return [each.message for each in run.events if each.event == event]
