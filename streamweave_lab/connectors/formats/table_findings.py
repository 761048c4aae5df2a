"""TableFindings: what the other tables of a source prove about numbers, dates and columns."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from streamweave_lab.connectors.formats.extra_rows import Row, Totals, has_label, is_units_row
from streamweave_lab.connectors.formats.typed_rows import TypedRows, has_defaults

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from streamweave_lab.connectors.formats.findings import Findings
    from streamweave_lab.connectors.formats.headers import Header

_MOST_COLUMNS = 10_000
"""For how many columns the guessed kinds are kept."""
_WIDER = {frozenset({"int", "float"}): "float", frozenset({"date", "datetime"}): "datetime"}


class TableFindings:
    """The view of one file on the findings of its source. Each method adds what this file shows.

    Spellings hold among files of one `style`, which is the delimiter, because other programs have written the others.
    """

    def __init__(self, findings: Findings, path: str, style: str = "") -> None:
        self._findings, self._path, self.style = findings, path, style

    def _pooled(self, topic: str, key: str, own: Collection[str] = ()) -> set[str]:
        """Add to a set of facts, and return it."""
        facts = self._findings.known.get(topic, {})
        pooled = {*facts.get(key, ()), *own}
        if len(pooled) > len(facts.get(key, ())):
            self._findings.known[topic] = facts | {key: sorted(pooled)}
        return pooled

    @property
    def header(self) -> Sequence[str]:
        """The names in the first header of several columns that was read."""
        names: Sequence[str] = self._findings.known.get("header", ())
        return names

    def note_header(self, header: Header, rows: Sequence[Sequence[str]]) -> None:
        """Warn if the columns have changed, or if those that `columns=` names by position have changed places."""
        self._findings.note_columns(self._path, header.names)
        if header.present and len(header.names) > 1:  # a single name may be the title of a report without rows
            own = list(map(str, rows[header.start - 1]))
            first = self._findings.known.setdefault("header", own)
            path, names = self._findings.known["columns"]
            if own != first and sorted(own) == sorted(first) and names == header.names != own:
                text = (
                    f"{self._path} has its columns in another order than {path}, but "
                    f"columns= names them by position; leave columns= out to use the names of each file"
                )
                self._findings.warn("source.columns_changed", text, tuple(own))

    def doubt_header(self, doubt: str) -> None:
        """Warn that the first row is taken for the header, although another row may be it."""
        self._findings.warn("source.header_unclear", f"{self._path} is read from its first row, but {doubt}", "")

    def leaves_out_units(self, given: bool | None, rows: Sequence[Row], place: str) -> bool:
        """Return whether the first of these rows has units. Warn of it, unless `units_row` is `given`."""
        if given is not None or not rows:
            return bool(given and rows)
        if is_left_out := is_units_row(rows[0], rows[1:]):
            self._tell_of_left_out("units", place)
        return is_left_out

    def leaves_out_totals(self, given: bool | None, totals: Totals, row: Row, place: str) -> bool:
        """Return whether this last row has totals. Warn of it, or of a doubt, unless `totals_row` is `given`."""
        if given is not None:
            return given and has_label(row)
        verdict = totals.judge(row)
        if verdict == "totals":
            self._tell_of_left_out("totals", place)
        elif verdict == "unclear":
            text = (
                f"{self._path}, {place} is read as data, but may have totals; "
                f"give totals_row=True to leave it out, or totals_row=False if it is data"
            )
            self._findings.warn("source.row_unclear", text, "totals")
        return verdict == "totals"

    def _tell_of_left_out(self, what: str, place: str) -> None:
        text = (
            f"{self._path}, {place} is left out, because it has {what}, and so is such a row in any other file; "
            f"give {what}_row=True to confirm that, or {what}_row=False if it is data"
        )
        self._findings.warn("source.row_left_out", text, what)

    def decimal_marks(self, own: Collection[str]) -> set[str]:
        """Return the decimal marks that the files of this style prove."""
        if "," in own and self._pooled("assumed points", self.style):
            text = (
                f"{self._path} has a decimal comma, but numbers such as 1.250 have been read with a decimal point "
                f"before; if they were thousands, run again with decimal=','"
            )
            self._findings.warn("source.decimal_changed", text, self.style)
        return self._pooled("decimal marks", self.style, own)

    @property
    def has_decimal_comma(self) -> bool:
        """Whether a file of any style proves a decimal comma."""
        return any("," in marks for marks in self._findings.known.get("decimal marks", {}).values())

    def assume_point(self) -> None:
        """Note that a number such as 1.250 is read with a decimal point, although nothing proves it."""
        self._pooled("assumed points", self.style, ".")

    def date_orders(self, separator: str, own: Collection[bool]) -> set[bool]:
        """Return what the files of this style prove about dates with this separator: whether the day comes first."""
        firsts = self._pooled("date orders", self.style + separator, ["day" if each else "month" for each in own])
        return {first == "day" for first in firsts}

    def kinds(self, own: Mapping[str, str]) -> dict[str, str]:
        """Return for each column the guessed kind that holds its values in all files. "" stands for no values."""
        known, kinds = dict(self._findings.known.get("kinds", {})), {}
        for name, kind in own.items():
            before = known.get(name) or kind
            kinds[name] = before if kind in ("", before) else _WIDER.get(frozenset({kind, before}), "str")
            if kinds[name] not in (before, "float"):
                text = (
                    f"the column {name!r} was guessed to be {before}, but is read as {kinds[name]} from now on because "
                    f"of its values in {self._path}; give missing= or a class as types= to decide it"
                )
                self._findings.warn("source.type_changed", text, name)
            if kinds[name] and (name in known or len(known) < _MOST_COLUMNS):
                known[name] = kinds[name]
        self._findings.known["kinds"] = known
        return kinds

    def note_defaults(self, types: type, names: Collection[str]) -> None:
        """Warn if a field of the class gets its default, and its column seems to be renamed."""
        if has_defaults(types):
            with suppress(TypeError):  # the class has a field that only a table can fill
                TypedRows(types, {}).note_defaults(self._findings, self._path, names)
