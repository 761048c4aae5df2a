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
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.items.redaction import (
    NOT_SHOWN,
    Redact,
    redact_error,
    redact_item,
    redact_traceback,
    show_item,
)
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.operators.contents.key_texts import key_text
from streamweave_lab.showing import LONGEST, cut_to, printable_line, show_briefly, show_text
from streamweave_lab.tracebacks.own_line import end_of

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
        shown = self._redacted(port, item)
        cells = cells_of(shown, self.secrets.hide, LONGEST_SECRET) if self.may_split(shown) else ()
        return self._text(shown, limit), cells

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

    def _text(self, shown: Any, limit: int) -> str:
        draft_limit = limit + LONGEST_SECRET if self.secrets.any else limit  # `any`: there are secrets
        # The `str` of a container is its `repr`, which `show_briefly` writes without going through all of it.
        write = show_briefly if self.redact is show_item or type(shown) in (dict, list, tuple) else show_text
        return self._mask_and_cut(write(shown, draft_limit), limit)

    def _mask_and_cut(self, text: str, limit: int) -> str:
        return cut_to(self.secrets.hide(text), limit)
