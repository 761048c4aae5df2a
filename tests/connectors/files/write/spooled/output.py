"""The output of a table sink, and runs that write it. Each row has one number, in the column n."""

import errno
import os
import shutil
from pathlib import Path

import pyarrow.feather
import pyarrow.parquet

from streamweave_lab.connectors import ArrowFile, CSVFile, ParquetFile
from streamweave_lab.connectors.files.write.file_names import number_of, numbered_file
from streamweave_lab.testing import Drive
from tests.connectors.driven import kill
from tests.connectors.on_worker import OnWorker

KINDS = {
    ".csv": (CSVFile, lambda file: [int(line) for line in file.read_text().split()[1:]]),
    ".parquet": (ParquetFile, lambda file: pyarrow.parquet.ParquetFile(file).read(use_threads=False)["n"].to_pylist()),
    ".arrow": (ArrowFile, lambda file: pyarrow.feather.read_table(file, use_threads=False)["n"].to_pylist()),
}
FOREIGN = [-1]
"""The rows of a file that somebody else has written."""


class Output:
    def __init__(self, path):
        self.path = path
        self.hidden = path.with_name(f".{path.name}.commits")
        self.drives = []

    def sink(self, **settings):
        return KINDS[self.path.suffixes[0]][0]("rows", self.path, **settings)

    def opened(self, **settings):
        """Return a sink on one loop that has not touched the disk yet."""
        self.drives.append(Drive(self.sink(**settings)))
        return self.drives[-1]

    def started(self, **settings):
        return self.opened(**settings).sleep(0)

    def resumed(self, mark, *, keep=False, **settings):
        """Return a resumed sink, and how many rows it has found after `mark`."""
        drive = self.opened(**settings)
        driver = drive.node._driver
        driver.is_resumed, driver._mark = True, mark
        driver.check()
        driver.go_back(["queue"] if keep else [])
        told = [text for event, text, _ in drive.events if event == ("sink.rows_kept" if keep else "sink.rows_removed")]
        return drive, int(told[0].split()[2]) if told else 0

    def worker(self, state=None, **settings):
        return OnWorker(self.sink(**settings), state)

    def file(self, number):
        return numbered_file(self.path, number)

    def files(self):
        """Return the rows of each file: by its number, or by its name if that has another form."""
        read = KINDS[self.path.suffixes[0]][1]
        return {self._key(file): read(file) for file in self.path.parent.glob("rows*") if file.is_file()}

    def _key(self, file):
        return 0 if file == self.path else number_of(self.path, file) or file.name

    def put_foreign(self, number):
        self.file(number).write_bytes(b"n\r\n-1\r\n")

    def spools(self):
        """Return the staging files by number."""
        return {int(file.stem.rpartition("-")[2]): file for file in self.hidden.glob("*.spool")}

    def forget_notes(self):
        """Leave the hidden files as a release has written them that kept no proof of its own files."""
        shutil.rmtree(self.hidden / "files-1")

    def release(self):
        for drive in self.drives:
            kill(drive)


def journal_of(drive):
    """Return the `Undoable` of a sink on one loop."""
    return drive.node._driver._undoable


def warnings_of(drive):
    return [(text, level) for event, text, level in drive.events if event == "sink.file_changed"]


class Disk:
    """Notes the steps that make files durable, visible or gone. A hidden file goes by its suffix."""

    def __init__(self, folder, monkeypatch):
        self.steps = []
        self.before = {}
        """For a step, a function to call once before it."""
        self._folder = folder
        replace, unlink = Path.replace, Path.unlink

        def renamed(file, target):
            self._note("rename", file)
            return replace(file, target)

        def removed(file, missing_ok=False):
            if file.exists():
                self._note("remove", file)
            unlink(file, missing_ok)

        monkeypatch.setattr(os, "fsync", self._synced)
        monkeypatch.setattr(Path, "replace", renamed)
        monkeypatch.setattr(Path, "unlink", removed)

    def fail_once(self, step):
        def fail():
            raise OSError(errno.EIO, "Input/output error")

        self.before[step] = fail

    def among(self, *wanted):
        return [step for step in self.steps if step in wanted]

    def _synced(self, descriptor):
        opened = os.fstat(descriptor)
        for file in (self._folder, *self._folder.rglob("*")):
            if os.path.samestat(opened, file.stat()):
                self._note("sync", file)
                return

    def _note(self, what, file):
        step = f"{what} {'folder' if file == self._folder else file.suffix[1:] or file.name}"
        self.before.pop(step, lambda: None)()
        self.steps.append(step)
