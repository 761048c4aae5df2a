"""Compare what came out with what the server had acknowledged to the producer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass

KEYS = 12
Row = dict[str, int]
"""The number `n` of a message; and how many messages of its key the step had seen: `count`, and `distinct` ones."""


def message(n: int) -> Row:
    return {"n": n, "key": n % KEYS}


@dataclass(frozen=True)
class Damage:
    lost: int = 0
    """Acknowledged messages without a row."""
    doubled: int = 0
    """Rows beyond the first of a message."""
    forgotten: int = 0
    """Messages with a row that the step's last state does not have."""
    miscounted: int = 0
    """Rows whose count is not the place of the message among those of its key."""
    invented: int = 0
    """Rows of messages that nobody sent."""

    def breaks(self, promise: str) -> bool:
        """Whether this is more than a guarantee allows. With "repeated output", the state has each message once."""
        allowed = {"once": (), "repeated output": ("doubled",), "repeated input": ("doubled", "miscounted")}[promise]
        return any(count for kind, count in vars(self).items() if kind not in allowed)

    def __str__(self) -> str:
        return ", ".join(f"{count:,} {kind}" for kind, count in vars(self).items())


def damage(rows: Sequence[Row], acknowledged: Collection[int], tried: int) -> Damage:
    """Count what is wrong. A message that was tried and not acknowledged may have a row or none."""
    numbers = {row["n"] for row in rows}
    of_key: Counter[int] = Counter()
    place = {}
    for n in sorted(numbers):
        of_key[n % KEYS] += 1
        place[n] = of_key[n % KEYS]
    remembered = {row["n"] % KEYS: row["distinct"] for row in sorted(rows, key=lambda row: row["n"])}
    return Damage(
        lost=len(set(acknowledged) - numbers),
        doubled=len(rows) - len(numbers),
        forgotten=sum(max(0, count - remembered[key]) for key, count in of_key.items()),
        miscounted=sum(row["count"] != place[row["n"]] for row in rows),
        invented=sum(not 0 <= row["n"] < tried for row in rows),
    )
