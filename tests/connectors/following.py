"""A following source that a test can poll, leave alone, crash and resume."""

import gzip
import shutil

from streamweave_lab import Wait
from streamweave_lab.state.codec import codec
from streamweave_lab.testing import Drive


def append(path, text):
    with path.open("a") as file:
        file.write(text)


def compress(path):
    """Do what the program gzip does."""
    packed = path.with_name(path.name + ".gz")
    packed.write_bytes(gzip.compress(path.read_bytes()))
    shutil.copystat(path, packed)
    path.unlink()


class Following:
    def __init__(self, source):
        self.source, self.drive, self.items, self._events = source, Drive(source), [], []
        self.checkpoint()

    @property
    def events(self):
        return [event for event, _, _ in self._events + self.drive.events]

    def poll(self, limit=1000):
        answer = self.drive.node.poll(limit)
        if isinstance(answer, Wait):
            self.drive.sleep(answer.seconds)
            return answer.seconds
        self.items += answer
        return 0

    def read(self, seconds=0.3):
        """Return all items so far, once the source has waited for so long."""
        for _ in range(100_000):
            seconds -= self.poll()
            if seconds < 0:
                return self.items
        raise AssertionError("the source never waits")

    def checkpoint(self):
        self._saved = codec.encode(self.drive.node.snapshot()), len(self.items)

    def close(self):
        self.drive.node.closed()

    def suspend(self):
        self.checkpoint()
        self.close()

    def resume(self):
        self.close()
        state, count = self._saved
        del self.items[count:]
        self._events += self.drive.events
        self.drive = Drive(self.source)
        self.drive.node.restore(codec.decode(state))
