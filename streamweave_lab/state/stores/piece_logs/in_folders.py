"""Logs of pieces in a FolderStore: a folder for each log, with a file for each piece."""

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
        self._folder = "pieces/" + ("" if shard is None else f"shard_{shard}-") + f"of-{file_name_for(graph)}"

    def names(self) -> set[str]:
        """Return the logs that are there."""
        return set(self._files.names(self._folder))

    def write(self, logs: Mapping[str, Pieces], where: str) -> None:
        """Write the new pieces of each node durably. Raises: LostPiecesError, before anything is written; OSError."""
        for node, pieces in logs.items():
            check_earlier(pieces, self._are_there, node=node, where=where)
        for pieces in logs.values():
            if pieces.new:
                self._files.add_files(f"{self._folder}/{pieces.log}", self._lacking(pieces))

    def fetch(self, log: str, count: int) -> Iterator[bytes | None]:
        """Yield the first pieces of a log, and None for one that is missing."""
        return (self._files.read(self._path(log, number)) for number in range(count))

    def delete(self, logs: Collection[str]) -> None:
        """Delete logs, if they are there."""
        for log in self.names().intersection(logs) if logs else ():  # so that no manifest can name another folder
            self._files.delete_folder(f"{self._folder}/{log}", _file(0))

    def _path(self, log: str, number: int) -> str:
        return f"{self._folder}/{log}/{_file(number)}"

    def _are_there(self, log: str, numbers: set[int]) -> bool:
        return all(self._files.exists(self._path(log, number)) for number in numbers)

    def _lacking(self, pieces: Pieces) -> Iterator[tuple[str, bytes]]:
        """Yield the files to write. One that is complete is left alone, because a checkpoint may use it."""
        for number, stored in new_pieces(pieces):
            if self._files.read(self._path(pieces.log, number)) != stored:
                yield _file(number), stored


def _file(number: int) -> str:
    return f"{number}.bin"
