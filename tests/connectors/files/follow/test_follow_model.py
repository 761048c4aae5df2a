"""Any order of writes, rotations, pauses and crashes gives each line once."""

import gzip
import os
import shutil
import tempfile
from functools import partial
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from streamweave_lab.connector_base.splits import in_splits
from streamweave_lab.connectors import CSV, Lines
from streamweave_lab.connectors.files.read import text_file
from tests.connectors.following import Following, append, compress
from tests.examples import examples


class Log:
    """A writer of numbered lines. Each action yields where a reader may look."""

    def __init__(self, folder, header, dated):
        self.path, self.header, self.dated = folder / "app.log", header, dated
        self.path.write_text(header)
        self.written, self.old, self.in_order = [], [], True

    def _line(self):
        self.written.append(f"line {len(self.written)}")
        return self.written[-1] + "\n"

    def _make_room(self):
        if not self.dated:
            for index, old in enumerate(self.old):
                name = f"app.log.{len(self.old) - index + 1}" + ".gz" * (old.suffix == ".gz")
                self.old[index] = old.rename(old.with_name(name))
                yield
        self.old.append(self.path.with_name(f"app.log-20250101{len(self.old):02}" if self.dated else "app.log.1"))

    def write(self):
        text = self._line() + self._line()
        append(self.path, text[:-3])
        yield
        append(self.path, text[-3:])

    def write_late(self):
        if self.old and self.old[-1].suffix != ".gz":
            self.in_order = False
            append(self.old[-1], self._line())
            yield

    def rename(self):
        yield from self._make_room()
        self.path.rename(self.old[-1])
        yield
        self.path.write_text(self.header)

    def copy_and_truncate(self):
        yield from self._make_room()
        self.old[-1].write_bytes(self.path.read_bytes()[:9])
        yield
        append(self.old[-1], self.path.read_text()[9:])
        yield
        self.path.write_text(self.header)

    def replace_like_rsync(self):
        new = shutil.copy(self.path, self.path.with_name(".app.log.new"))
        append(new, self._line())
        yield
        new.replace(self.path)

    def compress(self):
        for index, old in enumerate(self.old):
            if old.suffix != ".gz":
                self.old[index] = old.with_name(old.name + ".gz")
                self.old[index].write_bytes(gzip.compress(old.read_bytes())[:-10])
                yield
                compress(old)


WRITER = st.sampled_from(
    ["write", "write", "write_late", "rename", "copy_and_truncate", "replace_like_rsync", "compress"]
)
READER = st.sampled_from(["pause", "pause", "down", "checkpoint", "crash", "read"]) | st.integers(1, 12)


def number_in(item):
    return int((item if isinstance(item, str) else item["text"]).split()[1])


@pytest.mark.one_case_in(2)
@settings(max_examples=examples(27), deadline=None)
@given(
    actions=st.lists(WRITER, min_size=3, max_size=14),
    moves=st.lists(READER, min_size=1, max_size=20),
    dated=st.booleans(),
    piece=st.sampled_from([5, 1000]),
)
# The copy is renamed after it was listed, and before it is read.
@example(actions=["write", "copy_and_truncate", "write", "write", "rename"], moves=[1], dated=False, piece=1000)
@pytest.mark.parametrize(("pattern", "time"), [("app.log", None), ("app.log*", None), ("app.log*", number_in)])
@pytest.mark.parametrize("header", ["", "text\n"])
def test_each_line_comes_once(pattern, time, header, actions, moves, dated, piece):
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.setattr(text_file, "CHUNK_BYTES", piece)
        patch.setattr(in_splits, "STEPS_IN_A_POLL", 1)
        log, path = Log(Path(folder), header, dated), Path(folder) / pattern
        kind = partial(CSV, header=True) if header else Lines
        reader = Following(kind("log", path, follow=True, time=time))
        turns = reader_turns(reader, moves)
        try:
            for action in actions:
                for _ in getattr(log, action)():
                    next(turns)
                is_down = next(turns)
            if is_down:
                reader.resume()
            lines = [item["text"] if header else item for item in reader.read(1)]
        finally:
            reader.close()
    assert sorted(lines) == sorted(log.written)
    # Files can be mixed up while all that was read is in each of them, as a header is.
    may_swap = {"copy_and_truncate", "replace_like_rsync"} & set(actions) and (header or piece == 5)
    assert lines == log.written or not log.in_order or may_swap
    assert reader.drive.failures == []


@pytest.mark.parametrize("looks_before_truncation", [True, False])
def test_a_copy_with_the_inode_of_a_file_of_which_only_the_header_was_read_is_not_taken_for_it(
    tmp_path, monkeypatch, looks_before_truncation
):
    monkeypatch.setattr(text_file, "CHUNK_BYTES", 5)
    path, old = tmp_path / "app.log", tmp_path / "app.log.1"
    path.write_text("text\nline 0\n")
    reader = Following(CSV("log", path, header=True, follow=True))
    path.rename(old)
    path.write_text("text\nline 1\n")
    os.utime(old, (1, 1))
    reader.resume()
    reader.suspend()
    packed = tmp_path / "app.log.2.gz"
    packed.write_bytes(gzip.compress(old.read_bytes()))
    shutil.copystat(old, packed)
    old.write_bytes(path.read_bytes())  # in place, because no test can tell the system which inode to use
    if looks_before_truncation:
        reader.resume()
        reader.read()
        reader.suspend()
    path.write_text("text\n")
    reader.resume()
    assert sorted(item["text"] for item in reader.read(1)) == ["line 0", "line 1"]
    reader.close()


def reader_turns(reader, moves):
    """Make the moves again and again, and yield after each whether the reader is down."""
    is_down = False
    while True:
        for move in moves:
            if move == "crash" or (is_down and move != "pause"):
                reader.resume()
                is_down = False
            if move == "down":
                reader.suspend()
                is_down = True
            elif move in ("checkpoint", "read"):
                getattr(reader, move)()
            elif isinstance(move, int):
                for _ in range(move):
                    reader.poll(1)
            yield is_down
