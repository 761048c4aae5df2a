"""A file of lines is found again by its mark, and its lines are counted and removed even if it is compressed."""

import bz2
import gzip
import lzma
import os
from contextlib import closing

import pytest

from streamweave_lab.connectors.files.write.growing_file import GrowingFile, digest
from streamweave_lab.connectors.files.write.lines import moved_files
from streamweave_lab.connectors.files.write.lines.moved_files import count_lines, find_file, mark_in, remove_bytes
from tests.connectors.files.write.lines.output import ROWS

PACKERS = {".gz": gzip, ".bz2": bz2, ".xz": lzma}
TEXT = b"a\n\nbcdefg\nhi"
NOW = 1_000_000_000


@pytest.fixture(autouse=True)
def _small_blocks(monkeypatch):
    monkeypatch.setattr(moved_files, "_BLOCK", 3)


def stored(out, suffix):
    place = out.folder / f"rows{suffix}"
    place.write_bytes(PACKERS[suffix].compress(TEXT) if suffix in PACKERS else TEXT)
    return place


def content_of(place):
    data = place.read_bytes()
    return PACKERS[place.suffix].decompress(data) if place.suffix in PACKERS else data


def marked(out, known_by="tail"):
    """Write two lines, and return a mark from after the first line, or from before it."""
    with closing(GrowingFile(out.path, "rows")) as file:
        marks = {"inode": file.mark(), "head": file.mark() | {"head": digest(b"1\n"), "head_bytes": 2}}
        file.append(b"1\n")
        marks["tail"] = file.mark()
        file.append(b"2\n")
    return marks[known_by]


@pytest.mark.parametrize("suffix", [".1", ".gz"])
def test_whole_lines_are_counted_between_any_two_offsets(out, suffix):
    place = stored(out, suffix)
    for start in range(len(TEXT) + 1):
        for end in [None, *range(len(TEXT) + 2)]:
            between = TEXT[start:end]
            assert count_lines(place, start, end) == (between.count(b"\n"), start + between.rfind(b"\n") + 1)


@pytest.mark.parametrize("suffix", [".1", *PACKERS])
@pytest.mark.parametrize(
    ("start", "end", "left"),
    [(0, None, b""), (10, None, b"a\n\nbcdefg\n"), (2, 10, b"a\nhi"), (3, 3, TEXT), (12, None, TEXT), (20, None, TEXT)],
)
def test_bytes_are_removed_from_a_file_that_keeps_its_compression_and_permissions(out, suffix, start, end, left):
    place = stored(out, suffix)
    place.chmod(0o604)
    assert remove_bytes(place, start, end) is (left != TEXT)
    assert content_of(place) == left
    assert place.stat().st_mode & 0o777 == 0o604
    assert [*out.folder.iterdir()] == [place]


def test_a_shortened_file_is_on_the_disk(out):
    out.put(ROWS, "1;2;3;")
    synced = out.watch_syncs()
    remove_bytes(out.path, 2, 4)
    assert synced == [(ROWS, {ROWS: "1;3;"})]


def test_the_copy_of_a_compressed_file_is_whole_and_on_the_disk_before_it_replaces_that(out):
    place, synced = stored(out, ".gz"), []

    def note(name):
        synced.append((name, {file.name: gzip.decompress(file.read_bytes()) for file in out.folder.iterdir()}))

    out.on_sync = note
    remove_bytes(place, 2)
    assert synced == [(".rows.gz.new", {"rows.gz": TEXT, ".rows.gz.new": b"a\n"}), ("out", {"rows.gz": b"a\n"})]


@pytest.mark.parametrize("size", [0, 2, 3000])
def test_the_mark_that_a_file_once_had_can_be_read_from_it_later(out, size):
    with closing(GrowingFile(out.path, "rows")) as file:
        file.append(b"".join(b"%d\n" % n for n in range(1000))[:size])
        mark = file.mark()
        file.append(b"later\n")
    assert mark_in(out.path, size) == mark


@pytest.mark.parametrize(
    ("to", "found_by"),
    [
        (ROWS, "tail head inode"),
        ("rows.jsonl.1", "tail head inode"),
        ("yesterday", "tail head"),
        ("archive/rows.jsonl", "tail head"),
        ("../archive/yesterday", "tail head"),
        ("known/folder/rows.1", "tail head inode"),
        ("unknown/folder/rows.1", ""),
        ("rows.jsonl.gz", ""),  # it is not compressed, so this is another file that has got the inode
    ],
)
@pytest.mark.parametrize("known_by", ["tail", "head", "inode"])
def test_a_renamed_file_is_sought_the_further_the_more_is_known_of_it(out, to, found_by, known_by):
    mark = marked(out, known_by)
    place = out.move(ROWS, to)
    if to != ROWS:
        out.put(ROWS, "7;8;")
    found = find_file(out.path, mark, {out.folder / "known/folder", out.folder / "gone"}, since=0)
    assert (found and found.resolve()) == (place.resolve() if known_by in found_by else None)


@pytest.mark.parametrize(
    ("name", "age", "is_found"),
    [("rows.1", 0, True), ("rows.1", 60, True), ("rows.1", 61, False), ("other.1", 0, False)],
)
@pytest.mark.parametrize("known_by", ["tail", "head"])
def test_a_copy_is_taken_only_if_it_is_named_alike_and_not_older_than_the_lines(out, name, age, is_found, known_by):
    mark = marked(out, known_by)
    out.put(name, "1;2;")
    out.put(ROWS, "")
    os.utime(out.folder / name, (NOW - age, NOW - age))
    assert find_file(out.path, mark, set(), since=NOW) == (out.folder / name if is_found else None)


def test_a_renamed_file_is_preferred_to_its_copy(out):
    mark = marked(out)
    out.put("rows.backup", "1;2;")
    place = out.move(ROWS, "yesterday")
    assert find_file(out.path, mark, set(), since=0) == place


def test_a_folder_that_has_got_the_inode_of_an_empty_file_is_not_that_file(out):
    (folder := out.folder / "rows.d").mkdir()
    assert find_file(out.path, {"file": folder.stat().st_ino, "bytes": 0, "tail": digest(b"")}, set(), since=0) is None


def test_other_files_do_not_use_up_the_number_of_folders_that_are_searched(out, monkeypatch):
    monkeypatch.setattr(moved_files, "_MAX_FOLDERS", 3)
    mark = marked(out)
    place = out.move(ROWS, out.folder.parent / "archive" / ROWS)
    for name in "abc":
        out.put(name, "")
    assert find_file(out.path, mark, set(), since=0) == place


@pytest.mark.parametrize(
    ("name", "content"),
    [
        pytest.param("rows.gz", b"plain text", id="not compressed"),
        pytest.param("rows.gz", gzip.compress(TEXT)[:11], id="cut off"),
        pytest.param("rows.gz", gzip.compress(TEXT)[:10] + b"\xff" * 20, id="damaged gzip"),
        pytest.param("rows.xz", b"\xff" * 40, id="damaged xz"),
    ],
)
def test_damaged_files_and_broken_links_do_not_end_the_search(out, name, content):
    mark = marked(out)
    place = out.move(ROWS, "archive/yesterday")
    (out.folder / name).write_bytes(content)
    (out.folder / "rows.link").symlink_to("nowhere")
    assert find_file(out.path, mark, set(), since=0) == place
