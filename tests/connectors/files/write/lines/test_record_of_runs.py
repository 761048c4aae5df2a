"""The hidden record says which run has written which lines, also after a crash, and does not grow without end."""

import pytest

from streamweave_lab.connectors.files.write.lines import record
from streamweave_lab.connectors.files.write.lines.record import Record
from streamweave_lab.errors import StateError
from tests.connectors.files.write.lines.output import RECORD
from tests.messages import wording


@pytest.fixture(autouse=True)
def _short_record(monkeypatch):
    monkeypatch.setattr(record, "_MAX_ENTRIES", 3)


def entries(text):
    """Return entries for words such as "a2", the part 2 of the run a. A takeover ends with "!"."""
    return [
        {"run": word[0], "part": int(word[1])} | ({"takeover": "append"} if "!" in word else {})
        for word in text.split()
    ]


def filled(out, text, *keeps_all):
    written = Record(out.path, *keeps_all)
    for entry in entries(text):
        written.enter(entry)
    return written


def test_each_entry_is_on_the_disk_and_so_is_the_name_of_a_new_record(out):
    synced = []
    out.on_sync = lambda name: synced.append((name, len(Record(out.path).entries)))
    filled(out, "a1")
    filled(out, "a2")
    assert synced == [(RECORD, 1), ("out", 1), (RECORD, 2)]


def test_half_an_entry_is_skipped_and_spoils_no_later_one(out):
    filled(out, "a1 a2 a3 a4")
    out.add(RECORD, '{"run": "a", "pa')
    written, synced = filled(out, "a5"), out.watch_syncs()
    written.enter(*entries("a6"))
    assert written.entries == Record(out.path).entries == entries("a1 a2 a3 a4 a5 a6")
    assert [name for name, _ in synced] == [RECORD]  # it is rewritten only once


@pytest.mark.parametrize(
    ("entered", "keeps_all", "left"),
    [
        ("a1 a2 a3 a4 a5 a6", (), "a1 a2 a3 a4 a5 a6"),
        ("a1 a2 a3 a4 a5 a6 a7", (), "a4 a5 a6 a7"),
        ("a1 a2 a3 a4 a5 a6 a7", (lambda: True,), "a1 a2 a3 a4 a5 a6 a7"),
    ],
)
def test_a_full_record_drops_its_older_half_unless_it_must_keep_all(out, entered, keeps_all, left):
    assert filled(out, entered, *keeps_all).entries == Record(out.path).entries == entries(left)


@pytest.mark.parametrize(
    ("there", "part", "is_forgotten"),
    [
        ("a4 a5 a6 a7", 2, True),
        ("a4 a5 a6 a7", 3, False),
        ("b4 a5 a6 a7", 2, False),
        ("a4 a5 a6", 2, False),
        ("", 1, False),
    ],
)
def test_only_a_shortened_record_can_lack_the_parts_after_a_checkpoint(out, there, part, is_forgotten):
    assert filled(out, there).has_forgotten("a", part) is is_forgotten


@pytest.mark.parametrize(
    ("run", "part", "takeovers"), [("a", 1, "b1! a3! c1!"), ("a", 3, "c1!"), ("b", 2, "a3! c1!"), ("c", 1, "")]
)
def test_only_takeovers_that_follow_a_part_count_for_it(out, run, part, takeovers):
    assert filled(out, "a1! a2 b1! b2 a3! c1!").takeovers_after(run, part) == entries(takeovers)


def test_a_record_is_not_rewritten_without_need_and_is_deleted_with_its_last_entry(out):
    first, second, synced = filled(out, "a1"), Record(out.path), out.watch_syncs()
    first.replace(entries("a1"))
    assert synced == []
    for each in (first, second):
        each.replace([])
        assert out.hidden() == []


@pytest.mark.parametrize("has_savepoints", [False, True])
def test_a_checkpoint_from_before_too_many_files_is_refused_unless_the_graph_has_a_savepoint(out, has_savepoints):
    out.has_savepoints = has_savepoints
    run = out.start(max_bytes=2)
    state = run.saved([0])
    run.batch([*range(1, 8)])
    before = out.files()
    if has_savepoints:
        assert out.start(state).later_rows() == 7
    else:
        with pytest.raises(StateError, match=wording("the checkpoint is too old")):
            out.start(state)
        assert out.files() == before
