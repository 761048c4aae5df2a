"""RowCount: how many rows the sink KafkaTopic has written effectively once, in the form that Kafka stores.

The sink numbers its rows from 0, and commits this count in the same transaction as the rows. After a crash, the count
tells which rows are there already. It is stored as the offset of a consumer group, with JSON as the offset's metadata:

    {"streamweave":1,"by":"3f2a…","refused":[[7,9,"MSG_SIZE_TOO_LARGE"]]}

Here the broker has refused rows 7 and 8. That is kept so that a resumed run can report them again.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import NamedTuple

FORMAT = 1
"""The version of the JSON."""
_MAX_RANGES = 60
"""So many ranges of refused rows fit into the 4,096 characters of metadata that a broker allows by default."""
UNKNOWN = "?"
"""The reason for a range in which some rows were refused, and others written."""


class _RefusedRange(NamedTuple):
    """The rows from `first` to just before `end`, which were refused for one reason."""

    first: int
    end: int
    reason: str


class RowCount(NamedTuple):
    """The number of rows that are written or refused, and which of the latest were refused."""

    rows: int
    refused: Mapping[int, str]
    """The name of Kafka's error, by the number of the row."""
    by: str = ""
    """Identifies the process that has written it."""

    def metadata(self) -> str:
        """Return the JSON to store beside the offset `rows`."""
        ranges: list[_RefusedRange] = []
        for number, reason in sorted(self.refused.items()):
            if ranges and ranges[-1].end == number and ranges[-1].reason == reason:
                ranges[-1] = ranges[-1]._replace(end=number + 1)
            else:
                ranges.append(_RefusedRange(number, number + 1, reason))
        if len(ranges) > _MAX_RANGES:  # merge the last ones into a single range
            kept, merged = ranges[: _MAX_RANGES - 1], ranges[_MAX_RANGES - 1 :]
            ranges = [*kept, _RefusedRange(merged[0].first, merged[-1].end, UNKNOWN)]
        return json.dumps({"streamweave": FORMAT, "by": self.by, "refused": ranges}, separators=(",", ":"))

    @classmethod
    def parse(cls, offset: int, metadata: str | None) -> RowCount | None:
        """Return what was stored; None if there is no offset, or if another program has set it."""
        try:
            stored = json.loads(metadata or "")
            if offset < 0 or stored["streamweave"] != FORMAT:
                return None
            refused = {number: reason for first, end, reason in stored["refused"] for number in range(first, end)}
            return cls(offset, refused, stored["by"])
        except (ValueError, TypeError, KeyError):
            return None
