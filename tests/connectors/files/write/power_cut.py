"""A disk that keeps only what was synced, and a way to let something happen between two steps."""

import os
from pathlib import Path

import pytest


class Disk:
    """What a power cut would leave of a folder. All that it has at the beginning is on the disk."""

    def __init__(self, root):
        self.root, self.syncs = root, 0
        self._synced = {}
        self._handles = {}  # kept open, so that no later file gets the same inode
        for path in (root, *root.rglob("*")):
            self._keep(path)

    def fsync(self, descriptor):
        self.syncs += 1
        inode = os.fstat(descriptor).st_ino
        for path in (self.root, *self.root.rglob("*")):
            if path.stat().st_ino == inode:
                self._keep(path)

    def files(self):
        """Return the content of each file that is sure to be there, by its path from the root."""
        return dict(self._files_in(Path(), self._inode(self.root)))

    def close(self):
        for handle in self._handles.values():
            os.close(handle)

    def _files_in(self, folder, inode):
        for name, (child, is_folder) in self._synced.get(inode, {}).items():
            if is_folder:
                yield from self._files_in(folder / name, child)
            else:
                yield (folder / name).as_posix(), self._synced.get(child, b"")

    def _keep(self, path):
        if path.is_dir():
            self._synced[self._inode(path)] = {each.name: (self._inode(each), each.is_dir()) for each in path.iterdir()}
        else:
            self._synced[self._inode(path)] = path.read_bytes()

    def _inode(self, path):
        inode = path.stat().st_ino
        if inode not in self._handles:
            self._handles[inode] = os.open(path, os.O_RDONLY)
        return inode


@pytest.fixture
def new_disk(tmp_path, monkeypatch):
    """Return a function that begins to watch `tmp_path`."""
    disks = []

    def new_disk():
        disks.append(Disk(tmp_path))
        monkeypatch.setattr(os, "fsync", disks[-1].fsync)
        return disks[-1]

    yield new_disk
    for disk in disks:
        disk.close()


def just_before(monkeypatch, owner, name, action):
    """Have the next call of a function first give its arguments to `action`, as if another process came between."""
    real = getattr(owner, name)

    def interrupted(*arguments, **options):
        monkeypatch.setattr(owner, name, real)
        action(*arguments)
        return real(*arguments, **options)

    monkeypatch.setattr(owner, name, interrupted)


def failing(code):
    """Return a function that raises the system's error with this number."""

    def fail(*_):
        raise OSError(code, os.strerror(code))

    return fail


def names_in(folder):
    return sorted(path.name for path in folder.iterdir())
