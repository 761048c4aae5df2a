"""Position: where the source Redis is in a stream, and whether entries after that place are missing.

XREAD silently skips entries that are gone, and ids are not consecutive. But XINFO tells how many entries were ever
added. A position counts how many of those are behind it (`passed`). If that is 100 of 130, then 30 entries must follow;
if only 25 do, 5 were removed before they were read. That is a gap.

A position also has a checksum of its last entry, to notice a stream that was replaced by another with the same ids.
This module only calculates. `StreamReader` asks Redis, and calls `Position.compare_with` before each batch.
"""

from __future__ import annotations

from typing import Any, NamedTuple, Self

EntryId = tuple[int, int]
"""An entry's milliseconds and sequence number."""

BEGINNING: EntryId = (0, 0)
MAX_ID_PART = 2**64 - 1
_PLAUSIBLE_MILLISECONDS = range(10**12, 10**13)
"""The milliseconds of the years 2001 to 2286."""


def parse_id(text: bytes | str) -> EntryId:
    """Return the id that is written as 1700000000000-0."""
    milliseconds, number = text.split(b"-") if isinstance(text, bytes) else text.split("-")
    return int(milliseconds), int(number)


def format_id(entry_id: EntryId) -> str:
    """Return an id as Redis writes it."""
    return f"{entry_id[0]}-{entry_id[1]}"


def seconds_of_id(text: bytes) -> float | None:
    """Return when an entry was added; None if its id is not a time, such as 1-0."""
    milliseconds = parse_id(text)[0]
    return milliseconds / 1000 if milliseconds in _PLAUSIBLE_MILLISECONDS else None


class StreamInfo(NamedTuple):
    """The answer of XINFO. The defaults describe a stream that does not exist."""

    added: int = 0
    """How many entries were ever added."""
    length: int = 0
    first: EntryId | None = None
    """The id of the oldest entry that is still there; None if the stream is empty."""
    last: EntryId = BEGINNING
    """The id that was added last, also if its entry is gone."""
    deleted: EntryId = BEGINNING
    """The largest id that XDEL has removed. Trimming does not change it."""

    @property
    def has_lost_entries(self) -> bool:
        """Whether any entry was ever trimmed or deleted."""
        return self.added > self.length

    def begins_after(self, entry_id: EntryId) -> bool:
        """Return whether all entries are later than this id."""
        return self.first is None or self.first > entry_id


class Position(NamedTuple):
    """The place after the entry `id`."""

    id: EntryId
    passed: int | None
    """How many of the entries that were ever added are behind this place or gone. None until that can be calculated."""
    checksum: int | None
    """The CRC of the entry `id`; None if that entry was not read."""
    deleted: EntryId
    """The stream's `deleted` when it was last noted. Deletions up to this id need no report, or have had one."""
    end: tuple[EntryId, int] | None
    """With `follow=False`: the last id to read, and the value of `passed` there. Otherwise None."""

    @classmethod
    def at_start(cls, info: StreamInfo, after: EntryId | None, *, is_exact: bool, follow: bool) -> Self:
        """Return the first position: after the id `after`, or with None at the end of the stream.

        `is_exact` says that the user has named this very id. Only then do later entries that are gone already count as
        a gap.
        """
        passed = None
        if after is None:
            after, passed = info.last, info.added
        elif not is_exact and info.begins_after(after) and after <= info.last:
            passed = info.added - info.length  # all entries that are gone count as passed
        end = None if follow else (info.last, info.added)
        return cls(id=after, passed=passed, checksum=None, deleted=info.deleted, end=end)

    @classmethod
    def from_saved(cls, saved: list[Any]) -> Self:
        """Return the position that `to_saved` has turned into this list."""
        entry_id, passed, checksum, deleted, saved_end = saved
        end = None if saved_end is None else (parse_id(saved_end[0]), saved_end[1])
        return cls(parse_id(entry_id), passed, checksum, parse_id(deleted), end)

    def to_saved(self) -> list[Any]:
        """Return plain data for a checkpoint."""
        end = None if self.end is None else [format_id(self.end[0]), self.end[1]]
        return [format_id(self.id), self.passed, self.checksum, format_id(self.deleted), end]

    def after(self, count: int, entry_id: EntryId, checksum: int) -> Self:
        """Return the position after so many more entries, of which this is the last."""
        passed = None if self.passed is None else self.passed + count
        return self._replace(id=entry_id, passed=passed, checksum=checksum)

    def compare_with(self, info: StreamInfo, checksum: int | None, ahead: int | None) -> tuple[Self, str | None]:
        """Compare this position with the stream as it is now. Return where to go on, and any gap.

        `checksum` is that of the entry `id` now; None if it is gone. `ahead` is the number of later entries, if that is
        known. A gap is a text that continues the sentence "the stream 'x' …".
        """
        if info.begins_after(self.id):
            ahead = info.length
        passed_now = None  # what `passed` is according to the stream now; None if that is not known
        if ahead is not None and self.id <= info.last:
            passed_now = info.added - ahead

        gap = self._gap_if_replaced(info, checksum, passed_now)
        if gap is not None:
            return self._restart_in(info), gap
        gap = self._gap_if_removed(info, passed_now)
        if gap is None and passed_now is None:
            return self, None
        return self._replace(passed=passed_now, checksum=checksum, deleted=info.deleted), gap

    def _restart_in(self, info: StreamInfo) -> Self:
        """Return where to begin in a stream that has replaced ours."""
        # Ids that are times tell which entries are new. With other ids, any entry may be new.
        is_id_a_time = self.id[0] in _PLAUSIBLE_MILLISECONDS
        after = min(self.id, info.last) if is_id_a_time else BEGINNING
        is_at_end = after == info.last
        return self.at_start(info, None if is_at_end else after, is_exact=False, follow=self.end is None)

    def missing_at_end(self) -> str | None:
        """Return the gap that a read with `follow=False` finds at its end; None if there is none.

        XINFO gives only the largest deleted id. So the deletion of an entry with a smaller id shows only here, when
        fewer entries were passed than expected.
        """
        if self.end is None or self.passed is None:
            return None
        end_id, passed_at_end = self.end
        if self.passed >= passed_at_end:
            return None
        return f"has lost {passed_at_end - self.passed:,} of the entries up to {format_id(end_id)} to XDEL"

    def _gap_if_replaced(self, info: StreamInfo, checksum: int | None, passed_now: int | None) -> str | None:
        """Return a gap if the stream was deleted, made again, or restored from older data."""
        if self.checksum is None and not self.passed:  # nothing was seen that could be gone
            return None
        place = format_id(self.id)
        if not info.added:
            return f"was deleted, or lost by the server; entries after {place} may be missing"
        most_passed = info.added if passed_now is None else passed_now
        has_shrunk = most_passed < (self.passed or 0)
        if info.last < self.id or has_shrunk or self._has_other_entry(info, checksum):
            return (
                f"is not the one that was read up to {place}: it was deleted and made again, or the server has come "
                f"back with older data; entries may be missing"
            )
        return None

    def _has_other_entry(self, info: StreamInfo, checksum: int | None) -> bool:
        """Return whether the entry `id` has changed, or is gone although neither trimming nor XDEL explains that."""
        if self.checksum is None or checksum == self.checksum:
            return False
        if checksum is not None:
            return True
        could_be_removed = info.begins_after(self.id) or info.deleted >= self.id
        return not (could_be_removed and info.has_lost_entries)

    def _gap_if_removed(self, info: StreamInfo, passed_now: int | None) -> str | None:
        """Return a gap if unread entries were trimmed or deleted. Without both counts, that can only be suspected."""
        place = format_id(self.id)
        if passed_now is not None and self.passed is not None:
            missing = passed_now - self.passed
            return f"has lost {missing:,} of the entries after {place} to trimming or XDEL" if missing > 0 else None
        if info.deleted > max(self.id, self.deleted):
            return f"has lost the entry {format_id(info.deleted)} to XDEL, and perhaps others after {place}"
        is_trimmed_past_us = info.begins_after(self.id) and info.has_lost_entries
        if self.passed is None and is_trimmed_past_us and info.last > self.id:
            return f"was trimmed up to {place} or further; entries after that may be missing"
        return None
