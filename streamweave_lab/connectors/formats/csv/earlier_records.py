"""EarlierRecords: divides lines into records as the releases did that kept the limit of `csv` on fields."""

from __future__ import annotations

import csv

from streamweave_lab.connectors.formats.csv.records import UNCLOSED, CSVRecords, Record


class EarlierRecords(CSVRecords):
    """Gives as many records as those releases, because a run that resumes their checkpoint skips by count."""

    _field_size = 0
    """How many characters the open field has after its first line."""

    def holds_rows(self) -> bool:
        """Return whether most of all lines after the open quote look like rows of their own."""
        return self._are_rows(self._held[1:])

    def _continue(self, line: str, records: list[Record]) -> bool:
        quote = self.dialect.quote
        self._field_size = len(line) + 1 + (self._field_size if len(self._held) > 1 else 0)
        problem = self._record(quote + line, 0).problem if quote in line else UNCLOSED
        if problem == UNCLOSED:
            if quote in line.replace(quote * 2, ""):
                self._field_size = 0
            if self._field_size <= 2 * csv.field_size_limit() and self._has_room_for(line):
                return super()._continue(line, records)
        elif not problem:
            return super()._continue(line, records)
        records += self.give_up()
        return False

    def _record(self, text: str, number: int) -> Record:
        record = super()._record(text, number)
        if len(text) <= (limit := csv.field_size_limit()) or self.dialect.is_plain(text):
            return record
        fields = record.fields
        if record.problem == UNCLOSED:
            fields = super()._record(text + self.dialect.quote, number).fields
        if max(map(len, fields), default=0) <= limit:
            return record
        return Record(number, text, [], f"a field has more than {limit:,} characters; raise csv.field_size_limit()")
