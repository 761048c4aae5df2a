"""StreamingRunner: runs a `FlatMap(stream=True)`, whose long work for one item may never end."""

from __future__ import annotations

from streamweave_lab.engine.core.runners.node import NodeRunner

_SECONDS_TO_FINISH = 0.5


class StreamingRunner(NodeRunner):
    """Gives its node one item at a time, and closes the work on it when no later node needs more results."""

    def step(self) -> int:
        """Take an entry, or continue the work on the present item."""
        self.limit = 1  # a node that has failed finishes its batch without a pause, and the next item may be endless
        if self.long_work and not self._is_wanted():
            self.long_work.drop()
            self.node.holds = 0
        return super().step()

    def finish_work(self) -> None:
        """Send the other results of the present item. Raises: TimeoutError if they may be endless."""
        self.long_work.finish(_SECONDS_TO_FINISH)

    def _is_wanted(self) -> bool:
        """Return whether the results can still reach an end of the graph. The node's port `error` does not count."""
        # A port also sends to its listeners, such as a tap or a step. They are not in `out_channels`.
        reached = {channel.receiver for channel in self.outs["out"] if channel in self.out_channels}
        for runner in self.core.runners:  # senders come before their receivers
            if runner.index in reached and not runner.needs_no_more:
                if not runner.out_channels:
                    return True
                reached.update(channel.receiver for channel in runner.out_channels)
        return False
