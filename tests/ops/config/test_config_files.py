"""Waiting for complete files, however editors and copies write them. In virtual time."""

from collections.abc import Callable
from pathlib import Path

import pytest

from streamweave_lab.helpers.clock import VirtualClock
from streamweave_lab.ops.config import settled_files as config_files
from streamweave_lab.ops.config.settled_files import (
    INCOMPLETE_SETTLE_SECONDS,
    OPEN_FILE_SETTLE_SECONDS,
    POLL_SECONDS,
    SETTLE_SECONDS,
    read_contents,
    wait_until_complete,
)

WHOLE = "schema_version = 1\nlimit = 7\nname = 'a'\n"
NEW = "schema_version = 1\nlimit = 8\nname = 'b'\n"


class Writer:
    """Changes a file at given times, while the test waits for it to be complete."""

    def __init__(self, folder: Path, *steps: tuple[float, Callable[[], object]]) -> None:
        self.path = folder / "plant.toml"
        self.path.write_text(WHOLE)
        self.files: tuple[Path, ...] = (self.path,)
        self.clock = VirtualClock()
        self.steps = list(steps)

    def wait(self, seconds: float) -> bool:
        self.clock.move_to(self.clock.now() + seconds)
        while self.steps and self.steps[0][0] <= self.clock.now():
            self.steps.pop(0)[1]()
        return False

    def seconds_until_complete(self) -> float:
        """Return the time at which the file was accepted, and check that it was complete then."""
        before = read_contents(self.files)
        self.wait(0)
        assert wait_until_complete(self.files, before, self.clock, self.wait) == read_contents(self.files)
        assert not self.steps
        return self.clock.now()


def test_an_unchanged_file_is_returned_at_once(tmp_path):
    writer = Writer(tmp_path)
    assert writer.seconds_until_complete() == 0


def test_a_complete_file_is_accepted_after_a_second(tmp_path):
    writer = Writer(tmp_path)
    writer.steps = [(0, lambda: writer.path.write_text(NEW))]
    assert SETTLE_SECONDS <= writer.seconds_until_complete() <= SETTLE_SECONDS + 2 * POLL_SECONDS


@pytest.mark.parametrize(
    "part",
    ["", "\n", NEW[:10], NEW[:28], NEW[:30], "schema_version = 1\nlimit = 8\n", "schema_version = 1\n"],
    ids=["empty", "blank", "torn name", "torn number", "torn line", "a value less", "no values"],
)
def test_an_incomplete_file_is_waited_for(tmp_path, part):
    """Even if the part is valid: the limit would change to its default and back."""
    writer = Writer(tmp_path)
    writer.steps = [(0, lambda: writer.path.write_text(part)), (4, lambda: writer.path.write_text(NEW))]
    assert 4 + SETTLE_SECONDS <= writer.seconds_until_complete() <= 4 + SETTLE_SECONDS + 2 * POLL_SECONDS


def test_a_missing_file_is_waited_for(tmp_path):
    """Some editors rename the old file and then write a new one."""
    writer = Writer(tmp_path)
    writer.steps = [
        (0, lambda: writer.path.rename(tmp_path / "plant.toml~")),
        (3, lambda: writer.path.write_text("")),
        (6, lambda: writer.path.write_text(NEW)),
    ]
    assert writer.seconds_until_complete() >= 6 + SETTLE_SECONDS


def test_a_file_written_in_pieces_is_accepted_when_its_writer_closes_it(tmp_path):
    """scp keeps the file open, even if the next piece takes long."""
    writer = Writer(tmp_path)
    with writer.path.open("w") as file:
        pieces = [(8 * number, lambda line=line: (file.write(line), file.flush())) for number, line in
                  enumerate(NEW.splitlines(keepends=True))]  # fmt: skip
        writer.steps = [*pieces, (24, file.close)]
        assert 24 <= writer.seconds_until_complete() <= 24 + POLL_SECONDS


def test_a_removed_value_takes_effect_a_little_later(tmp_path):
    writer = Writer(tmp_path)
    writer.steps = [(0, lambda: writer.path.write_text("schema_version = 1\nlimit = 7\n"))]
    assert INCOMPLETE_SETTLE_SECONDS <= writer.seconds_until_complete() <= INCOMPLETE_SETTLE_SECONDS + 2 * POLL_SECONDS


def test_a_file_that_stays_open_is_accepted_after_ten_seconds(tmp_path):
    writer = Writer(tmp_path)
    with writer.path.open("a") as file:
        writer.steps = [(0, lambda: (file.write("spare = 1\n"), file.flush()))]
        assert (
            OPEN_FILE_SETTLE_SECONDS <= writer.seconds_until_complete() <= OPEN_FILE_SETTLE_SECONDS + 2 * POLL_SECONDS
        )


def test_an_empty_or_unfinished_secret_is_waited_for(tmp_path):
    writer, key = Writer(tmp_path), tmp_path / "key"
    key.write_text("old-hush\n")
    writer.files = (writer.path, key)
    writer.steps = [(0, lambda: key.write_text("")), (3, lambda: key.write_text("new")),
                    (6, lambda: key.write_text("new-hush\n"))]  # fmt: skip
    assert writer.seconds_until_complete() >= 6 + SETTLE_SECONDS


def test_a_swapped_link_is_a_new_file(tmp_path):
    writer = Writer(tmp_path)
    writer.path.rename(tmp_path / "one")
    (tmp_path / "two").write_text(NEW)
    writer.path.symlink_to("one")

    def swap() -> None:
        (tmp_path / "new").symlink_to("two")
        (tmp_path / "new").replace(writer.path)

    writer.steps = [(0, swap)]
    assert SETTLE_SECONDS <= writer.seconds_until_complete() <= SETTLE_SECONDS + 2 * POLL_SECONDS


def test_closing_the_watch_ends_the_wait(tmp_path):
    writer = Writer(tmp_path)
    before = read_contents(writer.files)
    writer.path.write_text(NEW)
    assert wait_until_complete(writer.files, before, writer.clock, lambda _: True) is None


def test_an_unchanged_file_is_not_parsed_again(tmp_path, monkeypatch):
    parsed: list[Path] = []
    monkeypatch.setattr(config_files, "names_set_in", lambda path, _: parsed.append(path))
    writer = Writer(tmp_path)
    known = None
    for _ in range(5):
        known = read_contents(writer.files, known)
    assert parsed == [writer.path]


def test_a_file_changed_before_the_first_look_is_waited_for_longer(tmp_path):
    """There is nothing to compare it with, so it may be incomplete."""
    writer = Writer(tmp_path)
    writer.steps = [(4, lambda: writer.path.write_text(NEW))]
    assert wait_until_complete(writer.files, None, writer.clock, writer.wait) == read_contents(writer.files)
    assert writer.clock.now() >= 4 + INCOMPLETE_SETTLE_SECONDS
