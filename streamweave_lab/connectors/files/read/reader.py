"""Reader: brings the items of a source's files into its splits."""

from __future__ import annotations

from concurrent.futures import Future, wait
from threading import Event
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connectors.files.byte_input import THREAD_WAIT
from streamweave_lab.connectors.files.places import Content
from streamweave_lab.errors import StateError

if TYPE_CHECKING:
    from streamweave_lab.connector_base.splits.split import Steps
    from streamweave_lab.connector_base.splits.splits import Splits
    from streamweave_lab.connectors.files.file_set import File, FileSet, Listing
    from streamweave_lab.connectors.formats.findings import Findings
    from streamweave_lab.graph.node import Node

T = TypeVar("T")

JUDGED_TOGETHER = 16
"""From how many files of a folder every shard learns what they have in common."""
_HEAR_AGAIN = 0.05
"""After how many seconds a shard that is far ahead asks the others again."""


class Reader:
    """The base of the readers of files, URLs and pipes."""

    def __init__(self, files: FileSet, splits: Splits, findings: Findings) -> None:
        self._node, self._files, self._splits, self._findings = files.node, files, splits, findings
        self._are_several = files.means_several
        self._stop = Event()
        """Ends the waits of threads."""

    def _content_of(self, file: File) -> Content:
        content = Content(file.place)
        content.added, content.is_pooled = self._files.columns_of(file), self._are_several
        content.warn, content.wants_data = self._findings.warn, True
        return content

    def _find(self) -> Listing:
        return self._files.find(self._stop, self._findings.warn)

    @property
    def detected_format(self) -> dict[str, str]:
        """The findings about the file that was read last."""
        return {}

    def prepare(self) -> Steps[None]:
        """Find the files and the place to begin. Raises: StateError if they do not fit a restored state."""
        yield from ()

    def read(self) -> Steps[None]:
        """Read until nothing more can come."""
        while True:
            self._splits.looked(self._splits.hear(), self._node.clock.now())
            yield from self._splits.merged()
            if not self._splits.is_waiting:
                return
            yield _HEAR_AGAIN

    def stop_reading(self) -> int:
        """Put what cannot be read again into the splits, and return how many such items are there."""
        return 0

    def items_in_all(self) -> float | None:
        """Return about how many items this reader sends from its start; None if nobody can tell. From any thread."""
        return None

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

    def close(self) -> None:
        """Release all files. Calling this twice is harmless."""


def other_file_error(node: Node, path: object, difference: str) -> StateError:
    """Return the error for a resumed source that cannot find the file that it was reading."""
    return StateError(
        f"{node.name}: {path} {difference}; it was truncated, rotated or replaced since then, so old and new lines "
        f"cannot be told apart: start without resume="
    )


def result_of(future: Future[T]) -> Steps[T]:
    """Wait for a thread. The first waits block briefly, which gives it the GIL; later it probably waits itself."""
    for _ in range(20):
        if future.done() or wait([future], 0.001).done:
            break
        yield 0.0001
    while not future.done():
        yield THREAD_WAIT
    return future.result()
