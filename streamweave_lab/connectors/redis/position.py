"""Position: where a reader is in a stream, and whether entries after that place are missing.

XREAD skips what is gone without a word, and ids are not consecutive. But Redis counts all entries that were ever added.
A reader that counts too therefore knows how many must lie ahead of it.
"""

from __future__ import annotations

from typing import Any, NamedTuple, Self

Id = tuple[int, int]
"""An entry's milliseconds and sequence number."""

BEGINNING: Id = (0, 0)
LARGEST = 2**64 - 1
_TIMES = range(10**12, 10**13)
"""The milliseconds of the years 2001 to 2286."""


def id_of(text: bytes | str) -> Id:
    """Return the id that is written as 1700000000000-0."""
    milliseconds, number = text.split(b"-") if isinstance(text, bytes) else text.split("-")
    return int(milliseconds), int(number)


def text_of(entry: Id) -> str:
    """Return an id as Redis writes it."""
    return f"{entry[0]}-{entry[1]}"


def seconds_of(text: bytes) -> float | None:
    """Return when an entry was added; None if its id is not a time, such as 1-0."""
    milliseconds = id_of(text)[0]
    return milliseconds / 1000 if milliseconds in _TIMES else None


class Facts(NamedTuple):
    """The answer of XINFO. The defaults describe a stream that does not exist."""

    added: int = 0
    length: int = 0
    first: Id | None = None
    last: Id = BEGINNING
    """The id that was added last, also if its entry is gone."""
    deleted: Id = BEGINNING
    """The largest id that XDEL has removed. Trimming does not change it."""

    def begins_after(self, entry: Id) -> bool:
        """Return whether all entries are later than this id."""
        return self.first is None or self.first > entry


class Position(NamedTuple):
    """The place after the entry `id`."""

    id: Id
    passed: int | None
    """How many of all entries that were ever added do not lie ahead. None until those ahead are counted."""
    checksum: int | None
    """Of the entry `id`, if there was one. Another stream of the same name may have the same ids."""
    deleted: Id
    """Deletions up to this id were before the start, or are reported."""
    end: tuple[Id, int] | None
    """The last id to read, and `passed` there."""

    @classmethod
    def at_start(cls, facts: Facts, after: Id | None, *, is_exact: bool, follow: bool) -> Self:
        """Return the place after an id, or with None at the end. Unless it `is_exact`, what is gone is not missed."""
        passed = None
        if after is None:
            after, passed = facts.last, facts.added
        elif not is_exact and facts.begins_after(after) and after <= facts.last:
            passed = facts.added - facts.length
        return cls(after, passed, None, facts.deleted, None if follow else (facts.last, facts.added))

    @classmethod
    def restored(cls, saved: list[Any]) -> Self:
        """Return the position for which `saved` has returned this."""
        entry, passed, checksum, deleted, end = saved
        return cls(id_of(entry), passed, checksum, id_of(deleted), end and (id_of(end[0]), end[1]))

    def saved(self) -> list[Any]:
        """Return plain data."""
        end = self.end and [text_of(self.end[0]), self.end[1]]
        return [text_of(self.id), self.passed, self.checksum, text_of(self.deleted), end]

    def after(self, count: int, entry: Id, checksum: int) -> Self:
        """Return the position after so many more entries, of which this is the last."""
        return self._replace(id=entry, passed=None if self.passed is None else self.passed + count, checksum=checksum)

    def checked(self, facts: Facts, checksum: int | None, ahead: int | None) -> tuple[Self, str | None]:
        """Return where to go on, and what has happened to the stream if entries are or may be missing.

        `checksum` is that of the entry `id` as it is now, and `ahead` the number of later entries, if that is known.
        """
        if facts.begins_after(self.id):
            ahead = facts.length
        passed = None if ahead is None or self.id > facts.last else facts.added - ahead
        gap = self._replacement(facts, checksum, passed)
        if gap is not None:
            # Ids that are times tell which entries are new. Of others, any may be new.
            after = min(self.id, facts.last) if self.id[0] in _TIMES else BEGINNING
            anew = self.at_start(facts, None if after == facts.last else after, is_exact=False, follow=not self.end)
            return anew, gap
        gap = self._removal(facts, passed)
        if gap is None and passed is None:
            return self, None
        return self._replace(passed=passed, checksum=checksum, deleted=facts.deleted), gap

    def missing_at_end(self) -> str | None:
        """Return what a bounded read has missed. XDEL of an entry before `deleted` shows only in the count."""
        if self.end is None or self.passed is None or self.passed >= self.end[1]:
            return None
        return f"has lost {self.end[1] - self.passed:,} of the entries up to {text_of(self.end[0])} to XDEL"

    def _replacement(self, facts: Facts, checksum: int | None, passed: int | None) -> str | None:
        if self.checksum is None and not self.passed:  # nothing was seen that could be gone
            return None
        place = text_of(self.id)
        if not facts.added:
            return f"was deleted, or lost by the server; entries after {place} may be missing"
        has_shrunk = (facts.added if passed is None else passed) < (self.passed or 0)
        may_be_removed = checksum is None and (facts.begins_after(self.id) or facts.deleted >= self.id)
        is_other = self.checksum not in (None, checksum) and not (may_be_removed and facts.added > facts.length)
        if facts.last < self.id or has_shrunk or is_other:
            return (
                f"is not the one that was read up to {place}: it was deleted and made again, or the server has come "
                f"back with older data; entries may be missing"
            )
        return None

    def _removal(self, facts: Facts, passed: int | None) -> str | None:
        place = text_of(self.id)
        if passed is not None and self.passed is not None:
            missing = passed - self.passed
            return f"has lost {missing:,} of the entries after {place} to trimming or XDEL" if missing > 0 else None
        if facts.deleted > max(self.id, self.deleted):
            return f"has lost the entry {text_of(facts.deleted)} to XDEL, and perhaps others after {place}"
        if self.passed is None and facts.begins_after(self.id) and facts.added > facts.length and facts.last > self.id:
            return f"was trimmed up to {place} or further; entries after that may be missing"
        return None
