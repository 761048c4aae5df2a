"""SelectiveRunner: runs a node that chooses from which input it takes items, as a `Zip` does.

Before each batch the node's `accepts(port)` is asked. What it does not accept stays on its edge, so that the sender has
to wait. But a barrier, the marker for a checkpoint or for the end, queues behind those items and must get through. So
the node has to accept everything while a barrier is on its way, and after an input has ended.

The base class reads the inputs. It calls `mark` for each watermark or barrier, and `meet` when a barrier has arrived on
all inputs. Barriers are numbered, and `core.epoch` is the number of the newest one that the sources have sent.
"""

from __future__ import annotations

from streamweave_lab.engine.core.channel import Channel
from streamweave_lab.engine.core.runners.node import NodeRunner
from streamweave_lab.graph.batch import Barrier, Batch, Watermark


class SelectiveRunner(NodeRunner):
    """Reads only the inputs that the node accepts, in rotation."""

    def wired(self) -> None:
        """Note that all channels are connected."""
        super().wired()
        self._rotation = self.ins.copy()
        """The inputs, with the one that was read longest ago first."""
        self._met_epoch = 0
        """The number (epoch) of the last barrier that the node has passed on."""

    def has_input(self) -> bool:
        """Return whether the node would accept an entry now."""
        # `wakeup_due`: the node needs a turn anyway, as for a timer.
        return self.wakeup_due or any(map(self._would_take, self.ins))

    def mark(self, channel: Channel, mark: Watermark | Barrier) -> None:
        """Take a watermark or barrier, and call the node's `ended` when all edges of a port have ended."""
        ends = isinstance(mark, Barrier) and mark.last and not mark.suspend
        others = (other for other in self.ins if other.port == channel.port and other is not channel)
        if ends and all(other.ended for other in others):
            self.node.ended(channel.port)
            self.node.flush()  # sends what `ended` has emitted
        super().mark(channel, mark)

    def meet(self, barrier: Barrier) -> None:
        """Pass a barrier on. From now on the node may leave an input waiting again."""
        self._met_epoch = barrier.epoch
        super().meet(barrier)

    def _missed_barrier(self) -> Barrier | None:
        """For a node whose inputs have all ended: return the barrier under way, if it has yet to act on that."""
        core = self.core
        return core.awaited if self.index in core.missing and self._met_epoch != core.awaited.epoch else None

    def _choose_input(self) -> Channel:
        """Return the acceptable input that was read longest ago, so that none is favoured."""
        channel = next(filter(self._would_take, self._rotation))
        self._rotation.remove(channel)
        self._rotation.append(channel)
        return channel

    def refuses(self, channel: Channel) -> bool:
        """Return whether the node leaves the items of an input waiting."""
        return bool(channel.queue) and not self._must_take() and not self.node.accepts(channel.port)

    def _would_take(self, channel: Channel) -> bool:
        """Return whether the entry at the head of this input can be taken now. Only batches can be refused."""
        if not channel.queue or channel.held:  # an input is held after a barrier, until the others have it too
            return False
        return not isinstance(channel.queue[0], Batch) or self._must_take() or self.node.accepts(channel.port)

    def _must_take(self) -> bool:
        """Return whether the node must accept everything, because a barrier has to pass or an input has ended."""
        return self._met_epoch < self.core.epoch or any(channel.ended for channel in self.ins)
