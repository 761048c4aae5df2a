"""Turn items and errors into short texts for events, the Status and the console.

Items may be private or huge. So each text is first limited by the graph's `redact` function, which decides how much of
an item may be shown. Then the values of the configuration's secrets are masked in it, and last it is cut to length.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.engine.events.item_cells import LONGEST_CELL, ItemCell, cells_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.changes.row_change import RowChange, newest_row
from streamweave_lab.graph.items.change_columns import earlier_values, kind_of, with_halves
from streamweave_lab.graph.items.redaction import (
    NOT_SHOWN,
    Redact,
    Remark,
    redact_error,
    redact_item,
    redact_traceback,
    show_item,
)
from streamweave_lab.helpers.showing import LONGEST, cut_to, printable_line, show_briefly, show_text
from streamweave_lab.helpers.tracebacks.own_line import end_of
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.operators.contents.key_texts import key_text

LONGEST_SECRET = 4000
"""A text is first made this many characters too long: a secret that is cut in half could not be found and masked."""
_SEARCHED_CHARACTERS = 100_000
"""How many characters of an item are searched for secrets. A longer item is cut there."""
_MAX_ERROR_CHARACTERS = 300
_MAX_TRACEBACK_CHARACTERS = 4000
_PLAIN_STR_METHODS: tuple[object, ...] = (object.__str__, BaseModel.__str__)
"""These show the same fields as the `repr`."""


@dataclass(eq=False, repr=False)
class ItemTexts:
    """Describes the items and errors of one run as text. No method raises."""

    redact: Redact
    secrets: Secrets

    def item(self, port: str, item: Any, limit: int = LONGEST) -> str:
        """Return at most `limit` characters about an item at a port."""
        return self._text(self._redacted(port, item), limit)

    def value(self, port: str, item: Any) -> Any:
        """Return what `redact` makes of an item, for a program. If that has a secret, it becomes a masked text."""
        if self.redact is show_item:  # the default, which shows each item as text
            return self.item(port, item)
        shown = redact_item(self.redact, port, item)
        text = show_text(shown, _SEARCHED_CHARACTERS)
        masked_text = self.secrets.hide(text)
        is_free_of_secrets = masked_text == text and (len(text) < _SEARCHED_CHARACTERS or not self.secrets.any)
        return shown if is_free_of_secrets else masked_text

    def row(self, port: str, item: Any, limit: int) -> tuple[str, tuple[ItemCell, ...]]:
        """Return the same text as `item`, and the fields of the item for a table."""
        return self.row_with_earlier(port, item, limit)[:2]

    def row_with_earlier(
        self, port: str, item: Any, limit: int
    ) -> tuple[str, tuple[ItemCell, ...], tuple[ItemCell, ...] | None]:
        """Return the same as `row`, and of a RowChange the old values of its changed fields."""
        shown, earlier = self._redacted(port, item), None
        if type(shown) is RowChange:
            shown = with_halves(shown, self._as_splittable)
            changed = _earlier_values(shown)
            earlier = cells_of(changed, self.secrets.hide, LONGEST_SECRET) if changed else ()
        cells = cells_of(shown, self.secrets.hide, LONGEST_SECRET) if self.may_split(shown) else ()
        return self._text(shown, limit), cells, earlier

    def key(self, node: str, key: Any) -> str | None:
        """Return a key of a node as one short line; None if `redact` does not reveal it."""
        if (shown := Shown(node, self.redact).key(key)) is NOT_SHOWN:
            return None
        return printable_line(self._mask_and_cut(key_text(shown, LONGEST_CELL + LONGEST_SECRET), LONGEST_CELL))

    def may_split(self, shown: Any) -> bool:
        """Return whether the fields of a redacted item may be shown one by one."""
        # What `redact` returns is shown by its `str`, and one that a user has written may leave out fields.
        return self.redact is show_item or type(shown).__str__ in _PLAIN_STR_METHODS

    def error(self, error: BaseException) -> str:
        """Return the class and the beginning of the text of an error."""
        return self._mask_and_cut(redact_error(self.redact, error), _MAX_ERROR_CHARACTERS)

    def traceback(self, error: BaseException) -> str:
        """Return the end of the traceback of an error, with the user's line."""
        return end_of(self.secrets.hide(redact_traceback(self.redact, error)), _MAX_TRACEBACK_CHARACTERS)

    def _redacted(self, port: str, item: Any) -> Any:
        if self.redact is show_item:
            return item
        shown = redact_item(self.redact, port, item)
        if type(shown) is not Failure:
            return shown
        return f"{self._text(shown.item, LONGEST)}, refused by {shown.node} with {show_text(shown.error)}"

    def _as_splittable(self, shown: Any) -> Any:
        return shown if self.may_split(shown) else Remark(show_text(shown, _SEARCHED_CHARACTERS))

    def _change_text(self, change: RowChange[Any], limit: int) -> str:
        """Return a text such as "update from {'n': 1} to {'id': 7, 'n': 2}". What has changed survives a cut."""
        words, row = [kind_of(change)], newest_row(change)
        if earlier := _earlier_values(change):
            words += "from", self._text(earlier, limit // 2), "to"
        return cut_to(" ".join(words if row is None else [*words, self._text(row, limit)]), limit)

    def _text(self, shown: Any, limit: int) -> str:
        if type(shown) is RowChange:
            return self._change_text(with_halves(shown, self._as_splittable), limit)
        draft_limit = limit + LONGEST_SECRET if self.secrets.any else limit  # `any`: there are secrets
        # The `str` of a container is its `repr`, which `show_briefly` writes without going through all of it.
        write = show_briefly if self.redact is show_item or type(shown) in (dict, list, tuple) else show_text
        return self._mask_and_cut(write(shown, draft_limit), limit)

    def _mask_and_cut(self, text: str, limit: int) -> str:
        return cut_to(self.secrets.hide(text), limit)


def _earlier_values(change: RowChange[Any]) -> dict[str, Any] | None:
    from streamweave_lab.tables_and_charts.cells import values_of  # it imports the windows

    try:
        return earlier_values(change, values_of)
    except user_failure():  # a value may refuse to be compared
        return None
