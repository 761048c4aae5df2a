"""Keep the large states of a FolderStore: a folder for each log, with a file for each piece.

A large state is stored as pieces (chunks of bytes), numbered from 0 in a named, append-only log. Successive checkpoints
share a log, and each adds only its new pieces. A `Pieces` value names a log, and carries the pieces that are `new`. The
path of a piece is `pieces/of-GRAPH/LOG/NUMBER.bin`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from streamweave_lab.state.lease import file_name_for
from streamweave_lab.state.pieces import Pieces
from streamweave_lab.state.stores.folder_files import Files
from streamweave_lab.state.stores.piece_logs.stored_form import check_earlier, new_pieces


class LogFolders:
    """The logs of one graph. They are written before the checkpoints that use them, and deleted after them."""

    def __init__(self, files: Files, graph: str, shard: int | None) -> None:
        self._files = files
        prefix = "" if shard is None else f"shard_{shard}-"  # shards (copies of the graph) may share one folder
        self._folder = f"pieces/{prefix}of-{file_name_for(graph)}"

    def names(self) -> set[str]:
        """Return the names of the logs that exist."""
        return set(self._files.names(self._folder))

    def write(self, logs: Mapping[str, Pieces], where: str) -> None:
        """Write the new pieces of each node durably. `logs` is by node, and `where` names the store in messages.

        Raises: LostPiecesError, before anything is written, if earlier pieces of a log are gone; OSError.
        """
        for node, pieces in logs.items():
            check_earlier(pieces, self._are_there, node=node, where=where)
        for pieces in logs.values():
            if pieces.new:
                self._files.add_files(f"{self._folder}/{pieces.log}", self._files_to_write(pieces))

    def fetch(self, log: str, count: int) -> Iterator[bytes | None]:
        """Yield the first pieces of a log, and None for one that is missing."""
        return (self._files.read(self._path(log, number)) for number in range(count))

    def delete(self, logs: Collection[str]) -> None:
        """Delete logs, if they are there."""
        if not logs:
            return
        # The names come from stored data. Accept only those in our folder, so that none can point elsewhere.
        for log in self.names().intersection(logs):
            # The file `last` disappears first. A log without piece 0 counts as lost, so a half-deleted one is not used.
            self._files.delete_folder(f"{self._folder}/{log}", last=_file_name(0))

    def _path(self, log: str, number: int) -> str:
        return f"{self._folder}/{log}/{_file_name(number)}"

    def _are_there(self, log: str, numbers: set[int]) -> bool:
        return all(self._files.exists(self._path(log, number)) for number in numbers)

    def _files_to_write(self, pieces: Pieces) -> Iterator[tuple[str, bytes]]:
        """Yield the file name and the content of each new piece.

        A file that an earlier attempt has completed is not written again, because a checkpoint may already use it.
        """
        for number, stored in new_pieces(pieces):
            if self._files.read(self._path(pieces.log, number)) != stored:
                yield _file_name(number), stored


def _file_name(number: int) -> str:
    return f"{number}.bin"
