"""Examples of rotations and of followed folders, with the events that they cause."""

import gzip
import os
import subprocess
from hashlib import sha256

import pytest

from streamweave_lab.connectors import CSV, Lines
from streamweave_lab.connectors.files.follow import follower
from streamweave_lab.errors import StateError
from tests.connectors.following import Following, append, compress


@pytest.fixture
def log(tmp_path):
    path = tmp_path / "app.log"
    path.write_text("1\n")
    return path


@pytest.fixture
def follow():
    readers = []

    def follow(what):
        readers.append(Following(what if isinstance(what, Lines | CSV) else Lines("log", what, follow=True)))
        readers[-1].read()
        return readers[-1]

    yield follow
    for reader in readers:
        reader.close()


@pytest.mark.parametrize("name", ["app.log.1", "app-2025-01-31.log", "anything", "old/app.log"])
def test_a_late_writer_loses_nothing_and_the_rotation_is_one_event(follow, log, name):
    (log.parent / "old").mkdir()
    reader, old = follow(log), log.rename(log.parent / name)
    log.write_text("2\n")
    reader.read(30)
    append(old, "3\n")
    assert (reader.read(70), reader.events) == (["1", "2", "3"], ["source.file_rotated"])


def test_older_rotations_and_similar_names_are_not_read(follow, log):
    (old := log.with_name("app.log.1")).write_text("old\n")
    reader = follow(log)
    compress(old.rename(log.with_name("app.log.2")))
    for name in ("app.2.log", "app-2.log", "app.log.lock"):
        log.with_name(name).write_text("other\n")
    assert (reader.read(), reader.events) == (["1"], [])


def test_a_new_file_with_the_same_text_is_read(follow, log):
    reader = follow(log)
    log.rename(log.with_name("app.log.1"))
    log.write_text("1\n")
    assert reader.read() == ["1", "1"]


def test_a_deleted_file_is_read_to_its_end(follow, log):
    reader = follow(log)
    append(log, "2\n")
    log.unlink()
    log.write_text("3\n")
    assert (reader.read(70), reader.events) == (["1", "2", "3"], ["source.file_rotated"])


@pytest.mark.parametrize("down", [False, True])
def test_a_link_that_gets_a_new_target_is_followed(follow, log, down):
    (log.parent / "links").mkdir()
    (link := log.parent / "links" / "current").symlink_to(log)
    log.with_name("app.log.1").write_text("old\n")
    reader = follow(link)
    if down:
        reader.suspend()
    append(log, "2\n")
    log.with_name("next").write_text("3\n")
    link.unlink()
    link.symlink_to(log.with_name("next"))
    if down:
        reader.resume()
    assert (reader.read(), reader.events) == (["1", "2", "3"], ["source.file_rotated"])


@pytest.mark.parametrize("hole", [0, 100_000])
def test_a_truncation_without_a_copy_is_a_warning(follow, log, hole):
    reader = follow(log)
    log.write_text("\0" * hole + "2\n3\n")
    assert (reader.read(), reader.events) == (["1", "2", "3"], ["source.lines_lost"])


def test_a_copy_that_lacks_the_last_lines_is_not_read_again(follow, log):
    append(log, "2\n")
    reader = follow(log)
    log.with_name("app.log.1").write_text("1\n")
    log.write_text("3\n")
    assert reader.read() == ["1", "2", "3"]


def test_a_resume_refuses_another_file_with_the_same_beginning(follow, log):
    log.write_text("x" * 2000 + "\na\n")
    reader = follow(log)
    reader.suspend()
    log.write_text("x" * 2000 + "\nb\nc\n")
    with pytest.raises(StateError, match="byte 2003"):
        reader.resume()


@pytest.mark.parametrize("rotated", [False, True])
def test_a_checkpoint_of_version_1_resumes(polled, log, rotated):
    log.with_name("app.log.3").write_text("n\n0\n")
    log.write_text("n\n1\n2\n3\n")
    state = {"position": 2, "offset": 4, "line": 2, "taken": 1, "columns": ["n"], "read": 8}
    state["head"] = sha256(log.read_bytes()).hexdigest()
    if rotated:
        log.rename(log.with_name("app.log.2"))
        log.with_name("app.log.1").write_text("n\n4\n")
        log.write_text("n\n5\n")
    drive = polled(CSV("rows", log, follow=rotated))
    drive.node.restore(drive.node.brought_up(state, 1))
    assert [row["n"] for row in drive.now()] == (["3", "4", "5"] if rotated else ["3"])


def test_a_checkpoint_of_version_1_that_has_forgotten_the_header_resumes(polled, log):
    log.write_text("a,b\n1,x\n")
    state = {"position": 1, "offset": 8, "line": 0, "taken": 0, "columns": None, "read": 8}
    state["head"] = sha256(log.read_bytes()).hexdigest()
    append(log, "2,y\n")
    drive = polled(CSV("rows", log, follow=True))
    drive.node.restore(state)
    assert drive.now() == [{"a": "2", "b": "y"}]


def test_a_followed_file_can_be_resumed_without_follow(follow, polled, log):
    state = follow(log).drive.node.snapshot()
    append(log, "2\n")
    drive = polled(Lines("log", log))
    drive.node.restore(state)
    assert drive.to_end() == ["2"]


def test_a_resume_repeats_the_decision_about_an_unclosed_quote(follow, log):
    log.write_text("a,b\n1,x\n")
    reader = follow(CSV("rows", log, follow=True))
    append(log, '2,"open\n3,x\n4,x\n')
    while len(reader.items) < 2:
        reader.poll(1)
    reader.suspend()
    append(log, '5,x"\n')
    reader.resume()
    assert [row["a"] for row in reader.read(1)] == ["1", "3", "4", "5"]


def test_files_that_arrive_in_an_empty_folder_are_read_also_if_they_are_equal(follow, tmp_path, monkeypatch):
    monkeypatch.setattr(follower, "MAX_OPEN", 1)
    reader = follow(tmp_path)
    for name in ("a", "b", "c.part", ".d"):
        (tmp_path / name).write_text("same\nno end")
    assert sorted(reader.read(6)) == ["no end", "no end", "same", "same"]
    (tmp_path / "a").unlink()
    append(tmp_path / "b", "\nmore\n")
    assert (reader.read()[4:], reader.events) == (["more"], [])


def test_an_unfinished_line_of_a_log_waits_and_is_reported(follow, log):
    reader = follow(log)
    append(log, "half")
    assert (reader.read(70), reader.events) == (["1"], ["source.line_unfinished"])


def test_a_compressed_file_may_arrive_slowly(follow, tmp_path):
    lines = [str(n) for n in range(50_000)]
    data, reader = gzip.compress("\n".join(lines).encode()), follow(tmp_path)
    for size in (0, 2, 12, len(data) // 2, len(data)):
        (tmp_path / "a.gz").write_bytes(data[:size])
        reader.read(6 if size > 12 else 1)
    assert reader.events == ["source.file_unreadable"]
    assert reader.items == lines


def test_parts_read_each_line_of_rotated_logs_once(follow, tmp_path):
    readers = [follow(part) for part in Lines("logs", tmp_path, follow=True).parts(3)]
    for turn in range(3):
        for n in range(10):
            (tmp_path / f"{n}.log").write_text(f"{10 * turn + n}\n")
        assert sum(bool(reader.read()) for reader in readers) > 1
        for n in range(10):
            compress((tmp_path / f"{n}.log").rename(tmp_path / f"{n}.log-2025010{turn}"))
    assert sorted(int(line) for reader in readers for line in reader.read()) == list(range(30))


@pytest.mark.systems
@pytest.mark.parametrize("down", [False, True])
@pytest.mark.parametrize("options", ["create", "create compress", "copytruncate compress delaycompress"])
def test_logrotate_loses_nothing(follow, log, options, down):
    (config := log.with_name("config")).write_text("\n".join([f'"{log}" {{', "rotate 4", *options.split(), "}\n"]))
    config.chmod(0o600)
    reader = follow(log)
    for first in (2, 5, 8):
        if down:
            reader.suspend()
        for n in range(first, first + 3):
            subprocess.run(["logrotate", "-f", "-s", log.with_name("status"), config], check=True)
            append(log, f"{n}\n")
        if down:
            reader.resume()
        reader.read()
    assert reader.items == [str(n) for n in range(1, 11)]
    assert set(reader.events) == {"source.file_rotated"}


PRICES = "".join(f"{n},19\n" for n in range(900))


@pytest.mark.parametrize("is_renamed", [False, True])
@pytest.mark.parametrize("more", ["", "900,19\n"])
@pytest.mark.parametrize("price", [19, 25])
def test_a_new_version_is_read_again_only_if_a_line_in_its_middle_differs(follow, log, is_renamed, more, price):
    log.write_text(PRICES)
    os.utime(log, (1, 1))
    reader = follow(log)
    text = PRICES.replace("450,19", f"450,{price}") + more
    (new := log.with_name(".new") if is_renamed else log).write_text(text)
    new.replace(log)
    assert reader.read(70) == (PRICES + (more if price == 19 else text)).split()


def test_an_edit_in_the_middle_is_noticed_after_a_resume_and_at_one(follow, log):
    log.write_text(PRICES)
    os.utime(log, (1, 1))
    reader = follow(log)
    reader.suspend()
    reader.resume()
    log.write_text(PRICES.replace("450,19", "450,25"))
    os.utime(log, (2, 2))
    assert "450,25" in reader.read(70)
    reader.suspend()
    log.write_text(PRICES)
    with pytest.raises(StateError, match="was edited"):  # noqa: PT012 - a long comparison goes on in the first polls
        reader.resume()
        reader.read()
