"""Made-up statuses, and a judge that follows them. No graph runs, so a figure can lie exactly on a threshold."""

import streamweave_lab as sw
from streamweave_lab.status.document import NodeStatus, ProgressStatus, Status
from streamweave_lab.status.signals.judge import Judge

TODAY = 1_800_000_000.0
_NODE = NodeStatus.of(name="", kind="Step", role="step", state="idle", items_in={}, items_out={})
_STATUS = Status.of(
    graph="shop", state="running", ready=True, reasons=(), host="loop", taken_at=TODAY, nodes=(), edges=()
)


def node(name, **fields):
    return _NODE.model_copy(update={"name": name, **fields})


def status_of(*nodes, **fields):
    return _STATUS.model_copy(update={"nodes": nodes, **fields})


def ending_in(seconds):
    return {"progress": ProgressStatus.of(done=1, seconds_left=seconds)}


def feed(name="feed"):
    return sw.Replay(name, [], time="at")


def around(*steps, **options):
    """Return a Watch of the source "feed", these steps, and the sink "out"."""
    path = feed()
    for step in steps:
        path = path >> step
    return Watch(path >> sw.Count("out"), **options)


def joined(**options):
    """Return a Watch of the sources "feed" and "other", their join "it", and the sink "out"."""
    it = sw.IntervalJoin("it", on="id", within=(5, 5))
    return Watch(feed() >> it.left, feed("other") >> it.right, it >> sw.Count("out"), **options)


def causes(status):
    return [finding.cause for finding in status.findings]


def sentence(status):
    [finding] = status.findings
    return finding.sentence


class Watch:
    """Shows statuses of one graph to a judge."""

    def __init__(self, *paths, **options):
        self.graph = sw.Graph("shop", *paths, **options)
        self.judge, self.uptime = Judge(self.graph), 0.0

    def look(self, after=10, **fields):
        """Return the judged Status of so many seconds later. An argument with a node's name has that node's fields."""
        self.uptime += after
        nodes = [node(name, **fields.pop(name, {})) for name in self.graph.nodes]
        status = status_of(*nodes, uptime=self.uptime, taken_at=TODAY + self.uptime, **fields)
        self.began, self.ended = self.judge.follow(status)
        return self.judge.judgement.added_to(status)

    def trend(self, seconds, fields_at, **fields):
        """Look five times, which is just enough for a trend. `fields_at` gets the times from `-seconds` to 0."""
        return [self.look(seconds / 4, **fields_at(seconds * n / 4), **fields) for n in range(-4, 1)][-1]
