"""check_destination accepts destinations that store each row once, and names the trial in which others do not."""

import json
import sys
from contextlib import contextmanager
from unittest.mock import MagicMock

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import CSVFile, JSONLinesFile, SQLiteTable
from streamweave_lab.testing import check_destination
from tests.ledger import Ledger, To, numbered, numbers_in


def in_ledger(folder):
    return numbers_in(folder / "a.db")


def in_lines(folder):
    return [line for file in sorted(folder.glob("rows*")) for line in file.read_text().splitlines() if line != "n"]


def test_a_destination_with_a_count_in_its_transaction_passes_and_leaves_the_tracer_as_it_was():
    before = sys.gettrace()
    check_destination(lambda folder: Ledger(folder / "a.db", {1, 5}), numbered(6), in_ledger)
    assert sys.gettrace() is before


@pytest.mark.parametrize(
    ("make", "read"),
    [
        (lambda folder: To("own", Ledger, folder / "a.db"), in_ledger),
        pytest.param(
            lambda folder: SQLiteTable("table", folder / "a.db", "t", {"n": "CHECK (n <> 2)"}),
            in_ledger,
            marks=pytest.mark.long,
        ),
        (lambda folder: JSONLinesFile("lines", folder / "rows.jsonl"), in_lines),
        pytest.param(
            lambda folder: CSVFile("cells", folder / "rows.csv", max_rows=3), in_lines, marks=pytest.mark.long
        ),
    ],
    ids=["own", "SQLiteTable", "JSONLinesFile", "CSVFile"],
)
def test_the_sinks_of_this_package_pass(make, read):
    check_destination(make, numbered(5), read)


class Memory:
    """Keeps rows by writer and number, which is right. The subclasses are wrong."""

    places = {}  # noqa: RUF012 - it stands for the world outside

    def __init__(self, folder):
        self.stored, self.counts = self.places.setdefault(folder, ({}, {}))

    def row(self, item):
        return item["n"]

    def write(self, pending):
        for number, row in pending.since(0):
            self.stored[pending.writer, number] = row

    def add(self, rows):
        self.stored.update(enumerate([row for _, row in rows], len(self.stored)))

    def close(self):
        pass


class Appends(Memory):
    def write(self, pending):
        self.add(pending.since(0))


class CountsAfterwards(Memory):
    def write(self, pending):
        written = self.counts.get(pending.writer, 0)
        self.add(pending.since(written))
        self.counts[pending.writer] = max(written, pending.end)


class CountsFirst(Memory):
    def write(self, pending):
        written = self.counts.get(pending.writer, 0)
        self.counts[pending.writer] = max(written, pending.end)
        self.stored.update(pending.since(written))


class SkipsWholeCommits(Memory):
    def write(self, pending):
        if pending.first not in self.stored:
            self.stored.update(pending.since(0))


class CutsOffTheRest(Memory):
    """Right for one process, but an old commit removes the rows of later ones."""

    def write(self, pending):
        is_newest = pending.end >= getattr(self, "end", 0)
        for number in [number for number in self.stored if number >= pending.end and is_newest]:
            del self.stored[number]
        self.stored.update(pending.since(0))
        self.end = max(pending.end, getattr(self, "end", 0))


class ForgetsRefusals(Memory):
    def write(self, pending):
        refused = {n: ValueError() for n, row in pending.since(self.counts.get("written", 0)) if row == 3}
        self.stored.update((n, row) for n, row in pending.since(0) if row != 3)
        self.counts["written"] = max(self.counts.get("written", 0), pending.end)
        return sw.Written(refused)


class KnowsOneWriter(Memory):
    def write(self, pending):
        for number, row in pending.since(0):
            self.stored.setdefault(number, row)


class KeepsObjects(Memory):
    def row(self, item):
        return json.JSONEncoder()


class WritesNothing(Memory):
    def write(self, pending):
        pass


def in_memory(folder):
    return Memory(folder).stored.values()


def test_rows_under_their_numbers_need_no_count():
    check_destination(Memory, numbered(6), in_memory)


@pytest.mark.parametrize("in_generator", [False, True], ids=["in write", "in a context manager"])
def test_a_crash_leaves_every_with_block_that_it_has_entered(in_generator):
    entered, kept = [], []

    def guard():
        entered.append(MagicMock())
        return entered[-1]

    class Guarded(Memory):
        def write(self, pending):
            kept.append(self.guarded() if in_generator else guard())  # a generator that is freed would clean up
            with kept[-1]:
                super().write(pending)

        @contextmanager
        def guarded(self):
            with guard():
                yield

    check_destination(Guarded, numbered(6), in_memory)
    assert {each.__exit__.call_count - each.__enter__.call_count for each in entered} == {0}


@pytest.mark.parametrize(
    ("kind", "said"),
    [
        (Appends, "repeated: .* too many"),
        (CountsAfterwards, r"line \d+ of test_destination_checks.py .* too many"),
        (CountsFirst, r"crash at line \d+ .* missing"),
        (SkipsWholeCommits, "crash right after .* missing"),
        (CutsOffTheRest, "stale writer .* missing"),
        (ForgetsRefusals, "report the refused rows again"),
        (KnowsOneWriter, "for each pending.writer"),
        (KeepsObjects, "plain data"),
        (WritesNothing, "returns 0 rows"),
    ],
)
def test_a_wrong_destination_is_found_out(kind, said):
    with pytest.raises(AssertionError, match=said):
        check_destination(kind, numbered(6), in_memory)


def test_too_few_items_to_make_commits_of_are_refused():
    with pytest.raises(ValueError, match="at least 3"):
        check_destination(Memory, numbered(2), in_memory)
