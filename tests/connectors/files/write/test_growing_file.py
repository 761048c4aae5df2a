"""A growing file has one writer, takes all of an append or nothing, and notices what other programs do to it."""

import errno
import os
import random
import sys
from hashlib import sha256
from io import FileIO
from pathlib import Path
from types import SimpleNamespace

import pytest

from streamweave_lab.connectors.files.write import growing_file
from streamweave_lab.connectors.files.write.growing_file import (
    GrowingFile,
    check_can_create,
    check_free,
    replace_durably,
)
from streamweave_lab.errors import StateError
from tests.connectors.files.write import power_cut
from tests.connectors.files.write.power_cut import failing, just_before
from tests.messages import wording

NOISE = random.Random(0).randbytes(3000)

new_disk = power_cut.new_disk


@pytest.fixture
def path(tmp_path):
    (tmp_path / "out").mkdir()
    return tmp_path / "out" / "rows"


@pytest.fixture
def writes():
    """Functions that come before the next writes of the system. One that returns a number lets so many bytes pass."""
    return []


@pytest.fixture
def opened(path, writes, monkeypatch):
    class Interrupted(FileIO):
        def write(self, data):
            return super().write(data[: writes.pop(0)()] if writes else data)

    def opened(content=None):
        if content is not None:
            path.write_bytes(content)
        files.append(GrowingFile(path, "sink"))
        return files[-1]

    files = []
    monkeypatch.setattr(growing_file, "FileIO", Interrupted)
    yield opened
    for file in files:
        if not file.is_closed:
            file.close()


def mark_of(path, content):
    return {"file": path.stat().st_ino, "bytes": len(content), "tail": sha256(content[-1024:]).hexdigest()[:32]}


def add_to(path, data):
    with path.open("ab") as file:
        file.write(data)


# --- Opening ---


def test_a_new_file_is_on_the_disk_at_once_and_has_the_usual_permissions(path, opened, new_disk):
    disk = new_disk()
    opened()
    assert disk.files() == {"out/rows": b""}
    (usual := path.with_name("usual")).touch()
    assert path.stat().st_mode == usual.stat().st_mode


@pytest.mark.parametrize("second", [GrowingFile, check_free])
def test_a_second_writer_is_refused_until_the_first_has_closed_the_file(path, opened, monkeypatch, second):
    first, tried = opened(), []
    just_before(monkeypatch, growing_file, "lock", tried.append)
    with pytest.raises(StateError, match=wording("another sink writes this file")) as caught:
        second(path, "second")
    assert isinstance(caught.value.__cause__, BlockingIOError)
    with pytest.raises(OSError, match=os.strerror(errno.EBADF)):  # the engine tries again, so none may stay open
        os.fstat(*tried)
    first.close()
    check_free(path, "second")
    opened()


@pytest.mark.skipif(sys.platform == "win32", reason="no lock is shared there")
def test_a_check_makes_no_file_and_does_not_disturb_another_check(path):
    check_free(path, "sink")
    assert not path.exists()
    path.touch()
    with path.open("rb") as other:
        growing_file.lock(other.fileno(), shared=True)
        check_free(path, "sink")


@pytest.mark.parametrize("open_it", [GrowingFile, check_free])
def test_a_file_that_cannot_be_opened_is_named(path, open_it):
    path.mkdir()
    with pytest.raises(OSError, match="rows cannot be written"):
        open_it(path, "sink")


def test_a_file_whose_folder_cannot_be_synced_does_not_stay_locked(path, opened, monkeypatch):
    just_before(monkeypatch, os, "fsync", failing(errno.EIO))
    with pytest.raises(OSError, match=os.strerror(errno.EIO)) as kept_with_its_traceback:
        opened()
    check_free(path, "sink")
    assert kept_with_its_traceback.value.errno == errno.EIO


@pytest.mark.skipif(sys.platform == "win32", reason="it has no statvfs")
@pytest.mark.parametrize(
    ("folder", "is_read_only", "code"),
    [("missing", 0, errno.ENOENT), ("file", 0, errno.ENOTDIR), ("", 0, errno.EACCES), ("", 1, errno.EROFS)],
)
def test_a_folder_that_takes_no_file_is_refused_with_the_reason(path, monkeypatch, folder, is_read_only, code):
    path.with_name("file").touch()
    check_can_create(path, path.parent)
    monkeypatch.setattr(os, "access", lambda *_: False)  # root may write everywhere
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_flag=os.ST_RDONLY * is_read_only | os.ST_NOSUID))
    with pytest.raises(OSError, match="rows cannot be written") as caught:
        check_can_create(path, path.parent / folder)
    assert caught.value.errno == code


# --- Writing ---


def test_an_append_is_completed_if_the_system_takes_it_in_parts(path, opened, writes):
    writes += [lambda: 1, lambda: 2]
    assert opened(b"old").append(b"and new") == 3
    assert path.read_bytes() == b"oldand new"


@pytest.mark.parametrize(
    ("code", "remedy"), [(errno.ENOSPC, "free space there"), (errno.EFBIG, "free space there"), (errno.EIO, "failing")]
)
def test_an_append_that_fails_leaves_nothing_and_can_be_repeated(path, opened, writes, code, remedy):
    file = opened(b"old")
    writes += [lambda: 1, lambda: 2, failing(code)]
    with pytest.raises(OSError, match=f"rows cannot be written.*{remedy}") as caught:
        file.append(b"and new")
    assert (caught.value.errno, path.read_bytes()) == (code, b"old")
    assert (file.mark(), file.change()) == (mark_of(path, b"old"), "")
    assert file.append(b"new") == 3


@pytest.mark.parametrize(("content", "change"), [(b"", "cut"), (b"old, and of another", "longer")])
def test_an_append_that_fails_respects_what_another_program_has_just_done(path, opened, writes, content, change):
    file = opened(b"old")
    path.write_bytes(content)
    writes += [lambda: 2, failing(errno.ENOSPC)]
    with pytest.raises(OSError, match="free space"):
        file.append(b"new")
    assert (path.read_bytes(), file.change()) == (content, change)


def test_the_error_of_an_append_is_raised_even_if_its_bytes_cannot_be_removed(opened, writes, monkeypatch):
    file = opened()
    writes += [lambda: 2, failing(errno.ENOSPC)]
    monkeypatch.setattr(growing_file.FileIO, "truncate", failing(errno.EIO))
    with pytest.raises(OSError, match="free space"):
        file.append(b"new")
    assert file.change() == "longer"


def test_an_append_says_where_it_begins_if_the_file_was_just_emptied(path, opened):
    file = opened(b"old")
    path.write_bytes(b"")
    assert (file.append(b"new!"), file.size, path.read_bytes()) == (0, 4, b"new!")


@pytest.mark.parametrize(("content", "ended"), [(b"", b""), (b"a\n", b"a\n"), (b"a\nb", b"a\nb\n")])
def test_only_an_open_line_is_ended(path, opened, content, ended):
    opened(content).end_line()
    assert path.read_bytes() == ended


# --- The disk ---


def test_a_file_is_synced_once_for_all_that_is_new_and_when_it_is_closed(path, opened, new_disk):
    disk = new_disk()
    file = opened(b"old")  # a process that has died may have left this unsynced
    file.make_durable()
    syncs = disk.syncs
    file.make_durable()
    assert (disk.files(), disk.syncs) == ({"out/rows": b"old"}, syncs)
    file.append(b" new")
    file.close()
    assert disk.files() == {"out/rows": b"old new"}
    file.make_durable()  # the thread of a checkpoint may come late


def test_what_is_written_during_a_sync_is_in_the_next(opened, new_disk, monkeypatch):
    disk, file = new_disk(), opened()
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", lambda _: file.append(b"new"))
        file.make_durable()
    file.make_durable()
    assert disk.files() == {"out/rows": b"new"}


def test_an_append_that_another_threads_sync_overtakes_is_in_the_next(opened, new_disk, writes):
    disk, file = new_disk(), opened()
    writes.append(file.make_durable)
    file.append(b"new")
    file.make_durable()
    assert disk.files() == {"out/rows": b"new"}


def test_a_failed_sync_names_the_file_releases_it_and_does_not_count(path, opened, monkeypatch):
    file = opened(b"old")
    just_before(monkeypatch, os, "fsync", failing(errno.EIO))
    for step in (file.close, file.make_durable):
        with pytest.raises(OSError, match=r"sink: .*rows is not on the disk"):
            step()
        check_free(path, "sink")


def test_a_replaced_file_has_its_old_or_its_whole_new_content(path, new_disk, monkeypatch):
    path.write_bytes(b"old")
    disk = new_disk()
    just_before(monkeypatch, os, "fsync", failing(errno.EIO))
    with pytest.raises(OSError, match=os.strerror(errno.EIO)):
        replace_durably(path, [b"lost"])
    assert path.read_bytes() == b"old"
    replace_durably(path, [b"ne", b"w"])
    assert disk.files() == {"out/rows": b"new"}


# --- Looking at it ---


@pytest.mark.parametrize("size", [0, 1, 1023, 1024, 1025, 2500])
def test_the_mark_has_the_last_1024_bytes_however_the_file_got_its_size(path, opened, size):
    file, content = opened(NOISE[:size]), NOISE[:size]
    marks = [file.mark()]
    file.append(NOISE[size:])
    assert file.mark() == mark_of(path, NOISE)
    marks.append(file.mark_at(size))
    file.cut(size)
    assert [*marks, file.mark()] == [mark_of(path, content)] * 3
    assert path.read_bytes() == content


def test_a_line_ends_only_after_a_newline_and_at_the_start(opened):
    file = opened(b"\nab\nc\n")
    assert [size for size in range(-1, 9) if file.ends_line(size)] == [0, 1, 4, 6]


@pytest.mark.skipif(sys.platform == "win32", reason="an open file cannot be moved there")
@pytest.mark.parametrize(
    ("act", "change"),
    [
        (Path.touch, ""),
        (Path.unlink, "deleted"),
        (lambda path: path.rename(path.with_name("old")), "moved"),
        (lambda path: (path.parent.rename(path.parent.with_name("old")), path.parent.touch()), "moved"),
        (lambda path: (path.rename(path.with_name("before")), path.write_bytes(b"old")), "replaced"),
        (lambda path: (path.unlink(), path.write_bytes(b"old")), "deleted"),
        (lambda path: path.write_bytes(b"ol"), "cut"),
        (lambda path: add_to(path, b"!"), "longer"),
    ],
)
def test_each_change_by_another_program_is_told_apart(path, opened, act, change):
    file = opened(b"old")
    act(path)
    assert file.change() == change


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux says where an open file is")
def test_a_moved_file_is_found_while_it_is_open_if_the_system_tells(path, opened, tmp_path, monkeypatch):
    file = opened()
    path.rename(tmp_path / "moved")
    assert file.folder() == tmp_path
    just_before(monkeypatch, Path, "readlink", failing(errno.ENOENT))
    assert file.folder() == path.parent
    file.close()
    assert file.folder() == path.parent
