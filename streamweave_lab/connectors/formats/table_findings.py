"""Share what one CSV file or sheet shows about its format with the other files of the same source.

One file may have only "1.250", which is ambiguous, while another has "3,5" and so proves a decimal comma. The same goes
for the order of day and month, the header, and the guessed types of columns. These facts are kept in the dict
`Findings.known`, which checkpoints save. The warnings about tables are also worded here. `Findings.warn` gives a
warning only once for each value of `about`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import cast

from streamweave_lab.connectors.formats.extra_rows import Row, Totals, has_label, is_units_row
from streamweave_lab.connectors.formats.findings import NAME_THE_TYPES, Findings
from streamweave_lab.connectors.formats.headers import Header
from streamweave_lab.connectors.formats.typed_rows import TypedRows, has_defaults

_MAX_COLUMNS = 10_000
"""For how many columns the guessed kinds are kept."""
_COMMON_KIND = {frozenset({"int", "float"}): "float", frozenset({"date", "datetime"}): "datetime"}
"""The type that holds the values of two types. For any other pair it is "str"."""


class TableFindings:
    """Reads and extends a source's findings for the file `path`. A parameter `own` has what this file shows.

    `style` is the file's delimiter. Decimal marks and date orders are shared only among files with the same
    delimiter, because another one means that another program has written the file.
    """

    def __init__(self, findings: Findings, path: str, style: str = "") -> None:
        self.findings = findings
        self._path = path
        self.style = style

    def _add_facts(self, topic: str, key: str, own: Collection[str] = ()) -> set[str]:
        """Add `own` to the set `known[topic][key]`, and return the whole set. Without `own`, this only reads."""
        facts = self.findings.known.get(topic, {})
        pooled = {*facts.get(key, ()), *own}
        if len(pooled) > len(facts.get(key, ())):
            self.findings.known[topic] = facts | {key: sorted(pooled)}
        return pooled

    @property
    def header(self) -> Sequence[str]:
        """The names in the first header of several columns that was read."""
        return cast("Sequence[str]", self.findings.known.get("header", ()))

    def note_header(self, header: Header, rows: Sequence[Sequence[str]]) -> None:
        """Warn if the columns have changed, or if those that `columns=` names by position have changed places."""
        self.findings.note_columns(self._path, header.names)
        if header.present and len(header.names) > 1:  # a single name may be the title of a report without rows
            in_this_file = list(map(str, rows[header.start - 1]))  # the header row; `start` is the first row of data
            in_first_file = self.findings.known.setdefault("header", in_this_file)
            first_path, first_names = self.findings.known["columns"]  # `note_columns` has set this
            is_reordered = in_this_file != in_first_file and sorted(in_this_file) == sorted(in_first_file)
            # `header.names` are the names in use. If they are not the file's own, `columns=` has replaced them.
            are_names_replaced = header.names == first_names and header.names != in_this_file
            if is_reordered and are_names_replaced:
                text = (
                    f"{self._path} has its columns in another order than {first_path}, but "
                    f"columns= names them by position; leave columns= out to use the names of each file"
                )
                self.findings.warn("source.columns_changed", text, about=tuple(in_this_file))

    def doubt_header(self, doubt: str) -> None:
        """Warn that the first row is taken for the header. `doubt` says which other row may be it."""
        self.findings.warn("source.header_unclear", f"{self._path} is read from its first row, but {doubt}", about="")

    def leaves_out_units(self, given: bool | None, rows: Sequence[Row], place: str) -> bool:
        """Return whether the first of these rows has units, such as "kg", and so is left out.

        `given` is the user's `units_row=`. If it is None, the rows decide, and a warning names `place` ("line 2").
        """
        if given is not None or not rows:
            return bool(given and rows)
        if is_left_out := is_units_row(rows[0], rows[1:]):
            self._warn_of_left_out_row("units", place)
        return is_left_out

    def leaves_out_totals(self, given: bool | None, totals: Totals, row: Row, place: str) -> bool:
        """Return whether the last row of a table has totals, and so is left out.

        `given` is the user's `totals_row=`. If it is None, `totals` judges, and warns unless the row is clearly data.
        """
        if given is not None:
            return given and has_label(row)  # it begins with a word such as "Total"
        verdict = totals.judge(row)
        if verdict == "totals":
            self._warn_of_left_out_row("totals", place)
        elif verdict == "unclear":
            text = (
                f"{self._path}, {place} is read as data, but may have totals; "
                f"give totals_row=True to leave it out, or totals_row=False if it is data"
            )
            self.findings.warn("source.row_unclear", text, about="totals")
        return verdict == "totals"

    def _warn_of_left_out_row(self, what: str, place: str) -> None:
        text = (
            f"{self._path}, {place} is left out, because it has {what}, and so is such a row in any other file; "
            f"give {what}_row=True to confirm that, or {what}_row=False if it is data"
        )
        self.findings.warn("source.row_left_out", text, about=what)

    def decimal_marks(self, own: Collection[str]) -> set[str]:
        """Add this file's decimal marks, and return all that the files of this style prove."""
        # This call adds nothing. It reads whether `assume_point` was called for this style.
        if "," in own and self._add_facts("assumed points", self.style):
            text = (
                f"{self._path} has a decimal comma, but numbers such as 1.250 have been read with a decimal point "
                f"before; if they were thousands, run again with decimal=','"
            )
            self.findings.warn("source.decimal_changed", text, about=self.style)
        return self._add_facts("decimal marks", self.style, own)

    @property
    def has_decimal_comma(self) -> bool:
        """Whether a file of any style proves a decimal comma."""
        return any("," in marks for marks in self.findings.known.get("decimal marks", {}).values())

    def assume_point(self) -> None:
        """Note that a number such as 1.250 is read with a decimal point, although nothing proves it."""
        self._add_facts("assumed points", self.style, own=["."])

    def date_orders(self, separator: str, own: Collection[bool]) -> set[bool]:
        """Add this file's date orders for a separator such as "/", and return all proven ones. True is day first."""
        firsts = self._add_facts("date orders", self.style + separator, ["day" if each else "month" for each in own])
        return {first == "day" for first in firsts}

    def note_for_rules(
        self, name: str, kind: str, decimal: str | None, day_first: bool | None, *, prefer_point: bool
    ) -> None:
        """Add what this file shows about a column that the rules of an Expect may read."""
        order = {True: "day", False: "month", None: None}[day_first]
        marks = ".," if decimal == "" else decimal or ""  # "" stands for proofs of both
        self._add_facts(
            "for rules", name, [*filter(None, (kind, order, *marks, "" if prefer_point else "continental"))]
        )

    def kinds(self, own: Mapping[str, str]) -> dict[str, str]:
        """Add this file's guessed type names, such as "int", and return for each column the one that fits all files.

        "" stands for a column without values.
        """
        known = dict(self.findings.known.get("kinds", {}))
        kinds: dict[str, str] = {}
        for name, kind in own.items():
            before = known.get(name) or kind
            if kind in ("", before):
                kinds[name] = before
            else:
                kinds[name] = _COMMON_KIND.get(frozenset({kind, before}), "str")
            if kinds[name] not in (before, "float"):  # from int to float needs no warning
                text = (
                    f"the column {name!r} was guessed to be {before}, but is read as {kinds[name]} from now on because "
                    f"of its values in {self._path}; give missing= or a class as types= to decide it"
                )
                self.findings.warn("source.type_changed", text, about=name)
            if kind and name in self.findings.known.get("first cells", ()):  # an earlier file had no type for it
                self.findings.note_cell(name, kinds[name], NAME_THE_TYPES.format(name=name))
            if kinds[name] and (name in known or len(known) < _MAX_COLUMNS):
                known[name] = kinds[name]
        self.findings.known["kinds"] = known
        return kinds

    def note_defaults(self, types: type, names: Collection[str]) -> None:
        """Warn if a field of the class `types` gets its default, although one of the columns `names` may be meant."""
        if has_defaults(types):
            with suppress(TypeError):  # the class has a field that only a table can fill
                TypedRows(types, added={}).note_defaults(self.findings, self._path, names)
