"""Stage: keep a writer's unpublished rows in local spools, and make them durable as chunks in the target's folder.

A chunk has what all spools have gained since the last one, as *frames*: a file's number, an offset and a length, and
then those bytes. Its name is `staged/<writer>/<attempt>-<number>`. The *attempt* names one process's work for the
writer, so a worker that was thought dead cannot overwrite the chunks of its successor. A few new bytes are not worth a
request, and stay in the checkpoint as its *tail*. Without a store, the spools are all there is.
"""

from __future__ import annotations

import shutil
import weakref
from collections import Counter, deque
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from functools import cached_property
from io import BytesIO
from pathlib import Path
from struct import Struct
from tempfile import gettempdir
from typing import IO, Any
from uuid import uuid4

from streamweave_lab.connectors.files.objects import ObjectFolder
from streamweave_lab.connectors.files.write.spooled.spools import BLOCK
from streamweave_lab.connectors.files.write.staged.saved import StagedFile
from streamweave_lab.connectors.files.write.staged.scratch import new_scratch_folder
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.state.file_errors import explain_errors

TAIL_BYTES = 64 * 1024
_HEAD = Struct(">QQQ")
_Ranges = dict[int, tuple[int, int]]
"""By the number of a file: where some bytes of its spool begin and end."""


class Stage:
    """The spools of one writer in one process. `append` and `seal` are for the event loop, the others for a thread."""

    def __init__(self, *, is_durable: bool) -> None:
        self._is_durable = is_durable
        self._attempt = f"{int(SYSTEM_CLOCK.wall() * 1000):012x}{uuid4().hex[:6]}"
        self._inherited: set[int] | None = None
        """The files of earlier attempts. Their chunks stay until they are published, for older checkpoints."""
        self._next_chunk = 0
        self._first_chunks: dict[int, int] = {}
        """By the number of a file."""
        self._unsealed: _Ranges = {}
        self.to_upload: deque[tuple[int, _Ranges]] = deque()
        self._deleted_chunks = 0

    @cached_property
    def folder(self) -> Path:
        """The local folder. Without a store it outlasts this object, for a run that resumes in this process."""
        with explain_errors(gettempdir(), "written", what="a TMPDIR"):
            folder = new_scratch_folder()
        if self._is_durable:
            weakref.finalize(self, shutil.rmtree, folder, ignore_errors=True).atexit = False
        return folder

    def spool(self, number: int) -> Path:
        """Return the spool of a file."""
        return self.folder / str(number)

    def append(self, number: int, offset: int, data: bytes) -> None:
        """Add rows to a spool, which has `offset` bytes so far."""
        mode = "r+b" if offset else "wb"
        with explain_errors(self.folder, "written", what="a TMPDIR"), self.spool(number).open(mode) as spool:
            spool.seek(offset)
            spool.write(data)
        self._unsealed[number] = self._unsealed.get(number, (offset,))[0], offset + len(data)

    def seal(self, wanted: Collection[int]) -> dict[str, Any]:
        """Return what a checkpoint needs to find the bytes of the files `wanted`. `upload` must precede its save."""
        self._unsealed = {number: span for number, span in self._unsealed.items() if number in wanted}
        self._first_chunks = {number: chunk for number, chunk in self._first_chunks.items() if number in wanted}
        tail = BytesIO()
        if self._is_durable and sum(end - start for start, end in self._unsealed.values()) > TAIL_BYTES:
            self._first_chunks = dict.fromkeys(self._unsealed, self._next_chunk) | self._first_chunks
            self.to_upload.append((self._next_chunk, self._unsealed))
            self._next_chunk += 1
            self._unsealed = {}
        elif self._is_durable:
            self._write_frames(self._unsealed, tail)
        return {
            "attempt": self._attempt,
            "next": self._next_chunk,
            "first": [*map(list, self._first_chunks.items())],
            "tail": tail.getvalue(),
            "folder": str(self.folder) if wanted and not self._is_durable else "",
        }

    def upload(self, folder: ObjectFolder, place: str) -> None:
        """Upload the sealed chunks to the writer's `place` in a folder."""
        while self.to_upload:
            number, ranges = self.to_upload[0]
            with (chunk := self.folder / "chunk").open("wb") as file:
                self._write_frames(ranges, file)
            folder.put(chunk, f"{place}/{self._attempt}-{number}", overwrites=True)
            chunk.unlink()
            self.to_upload.popleft()

    def _write_frames(self, ranges: _Ranges, file: IO[bytes]) -> None:
        for number, (start, end) in ranges.items():
            with suppress(FileNotFoundError), self.spool(number).open("rb") as spool:  # it may be published by now
                spool.seek(start)
                for offset in range(start, end, BLOCK):
                    data = spool.read(min(BLOCK, end - offset))
                    file.writelines((_HEAD.pack(number, offset, len(data)), data))

    def load(
        self, saved: Mapping[str, Any], files: Iterable[StagedFile], folder: ObjectFolder | None, place: str
    ) -> list[StagedFile]:
        """Make the spools of these files again, from a result of `seal`. Return the files whose bytes are all there.

        The next chunk has these bytes too, so a checkpoint needs only the chunks of one attempt.
        """
        by_number = {file.number: file for file in files}
        self._inherited = set(by_number)
        if saved["folder"]:
            return [file for file in by_number.values() if self._copy(Path(saved["folder"]), file)]
        sizes: Counter[int] = Counter()
        chunk = self.folder / "chunk"
        for name in chunks_for(saved, by_number):
            with suppress(FileNotFoundError):
                if folder is not None:
                    folder.get(f"{place}/{name}", chunk)
                    with chunk.open("rb") as frames:
                        self._read_frames(frames, by_number, sizes)
        chunk.unlink(missing_ok=True)
        self._read_frames(BytesIO(saved["tail"]), by_number, sizes)
        return [file for file in by_number.values() if sizes[file.number] == file.size]

    def _copy(self, folder: Path, file: StagedFile) -> bool:
        with suppress(FileNotFoundError):
            shutil.copyfile(folder / str(file.number), spool := self.spool(file.number))
            with spool.open("r+b") as copy:
                self._unsealed[file.number] = 0, file.size
                return spool.stat().st_size >= file.size and copy.truncate(file.size) == file.size
        return False

    def _read_frames(self, frames: IO[bytes], wanted: Collection[int], sizes: Counter[int]) -> None:
        while len(head := frames.read(_HEAD.size)) == _HEAD.size:
            number, offset, length = _HEAD.unpack(head)
            data = frames.read(length)
            if number in wanted and offset == sizes[number]:
                self.append(number, offset, data)
                sizes[number] += len(data)

    def delete_needless(
        self, saved: Mapping[str, Any], open_files: Collection[int], folder: ObjectFolder, place: str
    ) -> None:
        """Delete the chunks that only published files have needed. `saved` is of a committed checkpoint."""
        needed = min((chunk for number, chunk in saved["first"] if number in open_files), default=saved["next"])
        folder.delete(f"{place}/{self._attempt}-{number}" for number in range(self._deleted_chunks, needed))
        self._deleted_chunks = max(self._deleted_chunks, needed)
        if self._inherited is not None and self._inherited.isdisjoint(open_files):
            # Only earlier attempts: this may be a worker that was thought dead.
            folder.delete(name for name in folder.versions(place) if name < f"{place}/{self._attempt}")
            self._inherited = None


def chunks_for(saved: Mapping[str, Any], numbers: Collection[int]) -> list[str]:
    """Return the names of the chunks that have bytes of these files, in their order."""
    first = min((chunk for number, chunk in saved["first"] if number in numbers), default=saved["next"])
    return [f"{saved['attempt']}-{number}" for number in range(first, saved["next"])]
