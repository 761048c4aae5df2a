"""Split CSV lines into records as earlier releases did, for a file that such a release has begun to read.

A resumed run parses some lines again, and skips as many items as its checkpoint has counted. So it must find the same
records as the run that wrote the checkpoint. Earlier releases differ from `CSVRecords` in one main point: they gave up
on a field longer than `csv.field_size_limit()`. The base class keeps the lines of a record whose quote is still open in
`_held`, and `give_up` turns each of them into a record of its own.
"""

from __future__ import annotations

import csv

from streamweave_lab.connectors.formats.csv.records import UNCLOSED, CSVRecords, Record


class EarlierRecords(CSVRecords):
    """Overrides those steps of CSVRecords in which the earlier releases differ."""

    _field_size = 0
    """How many characters the open field has after its first line."""

    def holds_rows(self) -> bool:
        """Return whether most lines after the open quote look like rows. All are looked at, not only the first."""
        return self._are_rows(self._held[1:])

    def _continue_record(self, line: str, records: list[Record]) -> bool:
        """Add a line to the open record, unless its field gets too long. Return False if it does not belong there.

        Records that are finished or given up are appended to `records`.
        """
        quote = self.dialect.quote
        if len(self._held) <= 1:  # this is the record's second line
            self._field_size = 0
        self._field_size += len(line) + 1  # with its line end
        # With a quote in front, the line parses as it would inside the open field.
        # UNCLOSED: the record stays open. No problem: the line ends it. Any other problem: a quote is misplaced.
        problem = self._parse_record(quote + line, number=0).problem if quote in line else UNCLOSED
        if problem == UNCLOSED:
            if quote in line.replace(quote * 2, ""):  # the field has ended, and another one has opened a quote
                self._field_size = 0
            # Twice the limit, because a quote inside a field takes two characters. `_has_room_for` checks the base
            # class's limit for a whole record.
            if self._field_size <= 2 * csv.field_size_limit() and self._has_room_for(line):
                return super()._continue_record(line, records)
        elif not problem:
            return super()._continue_record(line, records)
        records += self.give_up()
        return False

    def _parse_record(self, text: str, number: int) -> Record:
        """Parse a record, and refuse it if a field is too long. Text without quotes or escapes had no limit.

        `number` is that of its first line.
        """
        record = super()._parse_record(text, number)
        if len(text) <= (limit := csv.field_size_limit()) or self.dialect.is_plain(text):
            return record
        fields = record.fields
        if record.problem == UNCLOSED:
            fields = super()._parse_record(text + self.dialect.quote, number).fields  # closed, to measure its fields
        if max(map(len, fields), default=0) <= limit:
            return record
        return Record(
            number, text, fields=[], problem=f"a field has more than {limit:,} characters; raise csv.field_size_limit()"
        )
