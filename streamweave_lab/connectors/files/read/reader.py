"""Reader: the base of the objects that read a source's files during one run.

A reader gives each file a *split*, a queue of the items that were read and not sent. `Splits` merges those, and decides
which file is read next. The source calls `restore` (only to resume), `prepare`, `read` and at last `close`.

Methods that return `Steps` are generators that run on the event loop. Each step does a little work, and yields the
seconds to wait before the next. The source may take a `snapshot` between any two steps.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, wait
from itertools import chain
from threading import Event
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from streamweave_lab.connectors.files.byte_input import THREAD_POLL_SECONDS
from streamweave_lab.connectors.files.input_size import InputSize
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
    from streamweave_lab.connectors.formats.findings import Findings
    from streamweave_lab.graph.facts import Bound
    from streamweave_lab.graph.node import Node

T = TypeVar("T")

SAMPLED_FILES = 16
"""How many files of a folder each shard (a parallel copy of the graph) samples, so that all detect the same format."""
_HEADER_SECONDS = 2.0
"""For how long `read_header` may block."""
_PEER_POLL_SECONDS = 0.05
"""After how many seconds a shard that is far ahead asks the others again."""
_BLOCKING_WAITS = 20
"""How many times `result_of` blocks for a millisecond before it only polls."""


class KnownFile(NamedTuple):
    """A file of which a saved state knows."""

    identity: str
    """Is equal in two states if the file was not read in between."""
    sent: int
    """How many of its items had been sent."""
    is_finished: bool
    """Whether no more of its items were to be expected."""
    look: Callable[[], str]
    """Returns a clause that says how the file differs now; "" if it still has those items. This blocks."""


class Reader:
    """The base of the readers of files, URLs and pipes. `findings` is what all files have shown about the format."""

    limits: tuple[Bound, ...] = ()
    """Those that it may reach while it runs."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings) -> None:
        self._node = files.node
        self._files = files
        self._splits = splits
        self._findings = findings
        self._is_multi_file = files.is_multi_file
        self._size: InputSize | None = None
        """Estimates the total number of items from the sizes of the files; None if the reader cannot know them."""
        self._sent_before = 0
        """How many items of the unfinished files were sent before a resume."""
        self._stop = Event()
        """Set on closing, to end the waits of background threads."""

    def _content_of(self, file: File) -> Content:
        """Return the Content through which a thread reads the bytes of a file."""
        content = Content(file.place)
        content.added_columns = self._files.columns_of(file)
        content.is_pooled = self._is_multi_file
        content.warn = self._findings.warn
        content.wants_data = True
        return content

    def _find(self) -> Listing:
        """List the files that the source's path names now."""
        return self._files.find(self._stop, self._findings.warn)

    @property
    def detected_format(self) -> dict[str, str]:
        """What was detected about the format of the file that was read last."""
        return {}

    def prepare(self) -> Steps[None]:
        """Find the files and the place to begin. Raises: StateError if they do not fit a restored state."""
        yield from ()

    def read(self) -> Steps[None]:
        """Merge the splits until all have ended, pausing while this shard is too far ahead of the other shards."""
        while True:
            peer_progress = self._splits.read_peer_progress()
            self._splits.update_watermarks(peer_progress, self._node.clock.now())
            yield from self._splits.read_and_merge()
            # `is_waiting` means that there are items, but all are too far ahead in event time.
            if not self._splits.is_waiting:
                return
            yield _PEER_POLL_SECONDS

    def read_header(self) -> None:
        """Read until the findings have the columns, or the first items have come without any. This blocks."""
        deadline = SYSTEM_CLOCK.now() + _HEADER_SECONDS
        for seconds in chain(self.prepare(), self.read()):
            if "columns" in self._findings.known or self._splits.merge.left or SYSTEM_CLOCK.now() > deadline:
                return
            self._stop.wait(min(seconds, _PEER_POLL_SECONDS))

    def stop_reading(self) -> int:
        """At a run's end, put input that cannot be read again into the splits. Return how many items wait there."""
        return 0

    def estimate_total_items(self) -> float | None:
        """Estimate how many items this reader sends in its whole life; None if unknown. Any thread may call this."""
        return self._estimate_with({})

    def _estimate_with(self, estimates: dict[str, float]) -> float | None:
        """Estimate that total, with newer estimates for the items of some files."""
        total = None if self._size is None else self._size.records(estimates)
        return None if total is None else total - self._sent_before

    def count_unread(self) -> Steps[float | None]:
        """Return about how many items of followed files are not in the splits yet; None if nobody can tell.

        These steps are taken between those of `read`, also while nobody polls the source.
        """
        yield from ()
        return None

    def snapshot(self) -> dict[str, Any]:
        """Return the state for `restore`. This works between any two steps."""
        return {}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a `snapshot`. Call this before `prepare`."""

    def files_in(self, state: dict[str, Any]) -> list[KnownFile]:
        """Return the files of a `snapshot`. This blocks, and is called in the place of `restore` and all reading."""
        return []

    def close(self) -> None:
        """Release all files. Calling this twice is harmless."""


def other_file_error(node: Node, path: object, difference: str) -> StateError:
    """Return the error for a resumed source that cannot find the file that it was reading."""
    return StateError(
        f"{node.name}: {path} {difference}; it was truncated, rotated or replaced since then, so old and new lines "
        f"cannot be told apart: start without resume="
    )


def result_of(future: Future[T]) -> Steps[T]:
    """Wait for the result of a thread, in steps.

    The first waits block for a millisecond, which lets the thread have the GIL. If it takes longer, it is probably
    waiting for input, and polling is enough.
    """
    for _ in range(_BLOCKING_WAITS):
        if future.done() or wait([future], 0.001).done:
            break
        yield 0.0001
    while not future.done():
        yield THREAD_POLL_SECONDS
    return future.result()


def to_end(steps: Steps[T]) -> T:
    """Take all steps and return their result. This blocks."""
    try:
        while True:
            if seconds := next(steps):
                Event().wait(seconds)  # a plain sleep
    except StopIteration as end:
        result: T = end.value
        return result
