"""Checks for nodes with tables: that their changes add up to their snapshot, and that their state can be dealt out."""

from unittest import mock

from streamweave_lab.cluster.plan.keys import group_of, text_of
from streamweave_lab.engine.core.snapshots import changed_keys as state_log
from streamweave_lab.operators.deep_copies.copies import at_once
from streamweave_lab.operators.keyed.dealing import Deal
from streamweave_lab.state.store import EncodedState


class Checkpoints:
    """Takes checkpoints of an open node as the engine does, but in one log however small the state is."""

    def __init__(self, node):
        assert state_log.StateLog.suits(node)
        self.node, self.log, self.stored = node, state_log.StateLog(node, may_restart=False), b""

    def take(self):
        """Return the state as a resume would get it."""
        with (
            mock.patch.object(state_log, "SMALL_STATE", -1),
            mock.patch.object(state_log._Log, "should_be_replaced", return_value=False),
        ):
            logged = at_once(self.log.taking())
        encoded = logged.encoded({}, 1)
        self.stored += b"".join(map(bytes, encoded._before.new))
        logged.saved()
        return EncodedState(1, encoded.encoding, self.stored + encoded.data).value()["state"]

    def check(self):
        """Take a checkpoint, and assert that it gives what the whole snapshot gives, with keys in the same order."""
        found, expected = self.take(), EncodedState.of(self.node.snapshot()).value()
        assert comparable(found) == comparable(expected)


def comparable(value):
    """Return a value in which the order of keys counts, and NaN equals NaN."""
    if isinstance(value, dict):
        return type(value), [(repr(key), comparable(part)) for key, part in value.items()]
    if isinstance(value, list | tuple):
        return type(value), [*map(comparable, value)]
    return sorted(map(repr, value)) if isinstance(value, set) else value if value == value else "nan"


def deal_among(shards):
    """Return the Deal that a cluster of so many shards uses."""
    return Deal(tuple(range(shards)), lambda key: group_of(text_of(key)) % shards)
