"""Count: what Kafka keeps for a writer. It is the committed offset of a group, with JSON as its metadata."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import NamedTuple

FORMAT = 1
_MOST_RANGES = 60
"""So many fit into the 4,096 characters that a broker allows by default."""
UNKNOWN = "?"
"""The reason for a range in which some rows were refused, and others written."""


class Count(NamedTuple):
    """How many rows of a writer are done with, and which of the last were refused."""

    rows: int
    refused: Mapping[int, str]
    """The name of Kafka's error, by the number of the row."""
    by: str = ""
    """Identifies the process that has written it."""

    def metadata(self) -> str:
        """Return the text to store beside `rows`."""
        ranges: list[tuple[int, int, str]] = []
        for number, why in sorted(self.refused.items()):
            if ranges and ranges[-1][1:] == (number, why):
                ranges[-1] = (ranges[-1][0], number + 1, why)
            else:
                ranges.append((number, number + 1, why))
        if len(ranges) > _MOST_RANGES:
            ranges[_MOST_RANGES - 1 :] = [(ranges[_MOST_RANGES - 1][0], ranges[-1][1], UNKNOWN)]
        return json.dumps({"streamweave": FORMAT, "by": self.by, "refused": ranges}, separators=(",", ":"))

    @classmethod
    def of(cls, offset: int, metadata: str | None) -> Count | None:
        """Return what was stored; None if there is no offset, or if another program has set it."""
        try:
            stored = json.loads(metadata or "")
            if offset < 0 or stored["streamweave"] != FORMAT:
                return None
            refused = {number: why for first, end, why in stored["refused"] for number in range(first, end)}
            return cls(offset, refused, stored["by"])
        except (ValueError, TypeError, KeyError):
            return None
