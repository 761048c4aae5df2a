"""The result of `run.describe`, with a row for each field of the items at a port, and how that result prints.

All values have passed the graph's `redact`, and secrets are masked. Shares are of all items, from 0 to 1.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import PrintsAsTable, cut_to, did_you_mean, some_of

if TYPE_CHECKING:
    import pandas as pd

    from streamweave_lab.status.data.changes import FieldChange

NUMERIC_TEXT = "numeric str"
"""The type of a text such as "9.5"."""

_PRINTED_FIELDS = 60
_PRINTED_CHARACTERS = 30
_BARS = " ▁▂▃▄▅▆▇█"


@dataclass(frozen=True)
class FieldDescription:
    """The values of one field."""

    name: str
    """Such as "price", or "user.city" for a nested one. An item without fields has the one field "value"."""
    path: tuple[str | int, ...] | None
    """The names and tuple indexes that lead from an item to the field; None if these cannot be given."""
    types: dict[str, float]
    """The share of each type, the commonest first. A text such as "9.5" is a "numeric str", and counts as a number in
    the figures. An infinite number has the type "infinity", and is in no figure."""
    missing: float
    """The share of items that lack the field, or have None, NaN or NaT there. With a CSV source, empty texts too."""
    distinct: int
    """How many different values were seen; 0 for a record, whose fields have rows of their own."""
    commonest: dict[str, float]
    """The share of up to ten values, by their text. Texts are quoted, and a list is given by its length."""
    min: int | float | str | None = None
    """Of the commonest kind of values, as is `max`. Anything but a number is given as text."""
    max: int | float | str | None = None
    mean: float | None = None
    std: float | None = None
    percentiles: tuple[float, ...] = ()
    """Of numbers: 101 values, so that `percentiles[50]` is the median."""
    histogram: tuple[tuple[float, float], ...] = ()
    """Of more than ten different numbers: the lower end and the share of each bar."""
    trend: int = 0
    """1 if later items had greater values, as with counters and clocks; -1 if they had smaller ones; else 0."""
    value_independence: float = 1.0
    """Below 1 if similar values came in streaks. `compare` then asks for a larger difference."""
    type_independence: float = 1.0
    """The same for streaks of one type, or of missing values."""

    @property
    def type(self) -> str:
        """The types in words, such as "float" or "float (97 %), str (3 %)"."""
        return shares_text(self.types) if len(self.types) > 1 else next(iter(self.types), "")

    @property
    def distinct_text(self) -> str:
        """The number of different values; "" without any."""
        return f"{self.distinct:,}" if self.distinct else ""

    @property
    def range(self) -> str:
        """The least and the greatest value in words."""
        ends = dict.fromkeys(end for end in (self.min, self.max) if end is not None)
        words = (cut_to(end, _PRINTED_CHARACTERS) if isinstance(end, str) else figure(end) for end in ends)
        quote = "'" if next(iter(self.types), "") == "str" else ""
        return " to ".join(quote + word + quote for word in words)


@dataclass(frozen=True, repr=False)
class Description(PrintsAsTable):
    """The data that has passed a port. It prints as a table, and `description["price"]` is one of its rows."""

    port: str
    summary: str
    """Says in words how many items were seen, and what is estimated or left out."""
    fields: tuple[FieldDescription, ...] = ()
    passed: int = 0
    """How many items have passed."""
    seen: int = 0
    """How many of them are described. A sample may lack rare values, so its ranges and `distinct` may be too small."""
    effective_size: float = 0.0
    """The size of an evenly drawn sample that would be as exact. `compare` goes by it."""
    is_redacted: bool = False

    @property
    def is_sample(self) -> bool:
        """Whether some items have passed unseen."""
        return self.seen < self.passed

    def __getitem__(self, name: str) -> FieldDescription:
        """Return the row of a field. Raises: KeyError."""
        by_name = {field.name: field for field in self.fields}
        if name not in by_name:
            hint = did_you_mean(
                str(name), by_name, f"there is {some_of([*by_name])}" if by_name else self.summary, repr
            )
            raise KeyError(f"no field {name!r} was seen at {self.port}; {hint}")
        return by_name[name]

    def compare(self, before: Description) -> list[FieldChange]:
        """Return what differs from an earlier description by more than chance.

        That is new, lost and retyped fields, more missing values, a shifted range, and values with another share. Times
        and counters may move on. A change in all items shows in 20 of them, and one in 3 % needs about 1,000.

        Raises: ValueError if either has seen fewer than 20 items.
        """
        from streamweave_lab.status.data.changes import changes_between  # it imports this module

        return changes_between(before, self)

    def as_expect(self) -> str:
        """Return the code of an `Expect` whose rules the described items meet. Raises: ValueError without any."""
        from streamweave_lab.status.data.expect_code import expect_code  # it imports this module

        return expect_code(self)

    def to_pandas(self) -> pd.DataFrame:
        """Return a row for each field, with its name as the index. Raises: MissingExtraError without pandas."""
        with needing("to_pandas()", "pandas"):
            import pandas as pd

        columns = ["type", "missing", "distinct", "min", "max", "mean", "std", "commonest"]
        rows: list[dict[str, Any]] = [
            {"field": field.name}
            | {name: getattr(field, name) for name in columns}
            | {f"{percent}%": field.percentiles[percent] for percent in (25, 50, 75) if field.percentiles}
            for field in self.fields
        ]
        return pd.DataFrame(rows, columns=["field", *columns[:-1], "25%", "50%", "75%", "commonest"]).set_index("field")

    def _table(self) -> tuple[str, Sequence[str], list[Sequence[str]]]:
        summary = self.summary
        if len(self.fields) > _PRINTED_FIELDS:
            summary += f" These are {_PRINTED_FIELDS} of {len(self.fields):,} fields; to_pandas() has all."
        rows: list[Sequence[str]] = [
            (each.name, each.type, share_text(each.missing), each.distinct_text, each.range, _values_text(each))
            for each in self.fields[:_PRINTED_FIELDS]
        ]
        return summary, ("field", "type", "missing", "distinct", "range", "values"), rows


def _values_text(field: FieldDescription) -> str:
    if not field.histogram:
        return shares_text(field.commonest)
    tallest = max(share for _, share in field.histogram)
    return "".join(_BARS[max(1, round(8 * share / tallest)) if share else 0] for _, share in field.histogram)


def figure(number: float) -> str:
    """Return a number with its whole part, and else with six significant digits."""
    is_whole = isinstance(number, int) or 1e5 <= abs(number) < 1e15
    return str(round(number)) if is_whole else f"{number:g}"


def share_text(share: float) -> str:
    """Return a share in percent. Only none is "0 %", and only all is "100 %"."""
    if 0 < share < 0.001:
        return "<0.1 %"
    if 0.995 <= share < 1:
        return ">99 %"
    return f"{round(100 * share, 1 if share < 0.1 else 0):g} %"


def shares_text(shares: dict[str, float]) -> str:
    """Return the first three names, each with its share."""
    first = [f"{cut_to(name, _PRINTED_CHARACTERS)} ({share_text(share)})" for name, share in [*shares.items()][:3]]
    return ", ".join([*first, "…"] if len(shares) > len(first) else first)
