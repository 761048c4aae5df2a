"""Small runs into a sink named "out"."""

from operator import itemgetter

import streamweave_lab as sw


def sales(start, end):
    return [{"id": n, "day": "ab"[n % 2], "price": 10 + n} for n in range(start, end)]


def by_id(rows):
    return sorted(rows, key=itemgetter("id"))


def write(sink, rows, **options):
    """Write rows, or a table, and return the run. Its node "refused" has the Failures."""
    return sw.Graph("write", sw.Replay("rows", rows) >> sink, sink.error >> sw.Collect("refused")).run_to_end(**options)


def refusals(run):
    return [str(failure.error) for failure in run["refused"].items]


def said(run, event):
    return [each.message for each in run.events if each.event == event]


def paced(sink, rows):
    """Return a graph that writes row n at second n."""
    return sw.Graph("paced", sw.Replay("rows", rows, every=1) >> sink)
