"""Counts: a hidden folder that says which run writes a file, and how far it has come."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Collection
from contextlib import suppress
from pathlib import Path
from tempfile import mkdtemp

from streamweave_lab.connectors.files.write.file_names import check_no_lines
from streamweave_lab.connectors.files.write.ledger import Ledger
from streamweave_lab.state.system_files import patiently, sync_folder


class Counts:
    """How many lines or pieces a writer has written, as the name of an empty file in a hidden folder.

    The highest name counts, so a stale worker cannot lower it. It keeps lines from being written again after their file
    was moved away.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self.folder = path.with_name(f".{path.name}.commits")

    def read(self) -> dict[str, int]:
        """Return the count of each writer."""
        return {writer: count for count, writer, _ in self._files()}

    def is_taken_from(self, writer: str) -> bool:
        """Return whether another writer has begun here, even if it died while it moved the old files away."""
        if counts := self.read():
            return writer not in counts
        return any(self.folder.glob(f"bin-*/{writer}.*.lines"))

    def begin(self, writer: str, mode: str, old_files: Callable[[], list[Path]], *, create: bool = False) -> None:
        """Do with the files of earlier runs what `mode` says, unless another worker has done so.

        Old files are moved to a bin, and all bins are removed before the first line is written. So a worker that hangs
        here and wakes up cannot remove new lines.
        """
        folder = self.folder
        folder.mkdir(exist_ok=True)
        bin_ = Path(mkdtemp(prefix="bin-", dir=folder))
        if writer not in self.read():
            old = [] if mode == "append" else old_files()
            if mode == "new" and (problem := next(filter(None, map(check_no_lines, old)), "")):
                bin_.rmdir()
                raise FileExistsError(problem)
            if mode != "append":
                Ledger(self._path).move_to(bin_)
            for file in [*self._of_others(writer), *old]:
                with suppress(FileNotFoundError):
                    patiently(file.rename, bin_ / file.name)
            if create:
                self._path.touch()
            sync_folder(self._path.parent)
            self.raise_to(writer, 0)
        for each in folder.glob("bin-*"):
            while each.exists():
                with suppress(FileNotFoundError):
                    shutil.rmtree(each)

    def end(self, writers: Collection[str], successor: str) -> None:
        """Let these writers write no more, if one of them is the last to have begun here."""
        if not self.read().keys().isdisjoint(writers):
            self.begin(successor, "append", list)

    def _of_others(self, writer: str) -> list[Path]:
        return [file for _, other, file in self._files() if other != writer]

    def raise_to(self, writer: str, count: int) -> None:
        """Record a count durably."""
        self.folder.mkdir(exist_ok=True)
        (self.folder / f"{writer}.{count}.lines").touch()
        sync_folder(self.folder)
        for earlier, other, file in self._files():
            if other == writer and earlier < count:
                file.unlink(missing_ok=True)

    def _files(self) -> list[tuple[int, str, Path]]:
        named = ((file, *file.stem.partition(".")) for file in self.folder.glob("*.lines"))
        return sorted((int(count), writer, file) for file, writer, _, count in named if count.isdecimal())
