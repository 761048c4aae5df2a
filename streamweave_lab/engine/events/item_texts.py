"""Write items and errors for people: as the graph's `redact` allows, without secrets, and of bounded length."""

from __future__ import annotations

from typing import Any

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.graph.items.redaction import Redact, redact_error, redact_item, redact_traceback, show_item
from streamweave_lab.showing import LONGEST, show_briefly, show_text

_LONGEST_SECRET = 4000
"""So many more characters are written before secrets are hidden, because half a secret would not be found."""
_ERROR, _TRACEBACK = 300, 4000


class ItemTexts:
    """Writes the items and errors of one run. No method raises."""

    def __init__(self, redact: Redact, secrets: Secrets) -> None:
        self.redact, self.secrets = redact, secrets

    def item(self, port: str, item: Any, limit: int = LONGEST) -> str:
        """Return at most `limit` characters about an item at a port."""
        longer = limit + _LONGEST_SECRET * self.secrets.any
        if self.redact is show_item:
            return self._cut(show_briefly(item, longer), limit)
        shown = redact_item(self.redact, port, item)
        write = show_briefly if type(shown) in (dict, list, tuple) else show_text  # their `str` is their `repr`
        return self._cut(write(shown, longer), limit)

    def error(self, error: BaseException) -> str:
        """Return the class and the beginning of the text of an error."""
        return self._cut(redact_error(self.redact, error), _ERROR)

    def traceback(self, error: BaseException) -> str:
        """Return the end of the traceback of an error."""
        return self.secrets.hide(redact_traceback(self.redact, error))[-_TRACEBACK:]

    def _cut(self, text: str, limit: int) -> str:
        text = self.secrets.hide(text)
        return text if len(text) <= limit else f"{text[: limit - 1]}…"
