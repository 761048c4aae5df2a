"""Turn items and errors into short texts for events, the Status and the console.

Items may be private or huge. So each text is first limited by the graph's `redact` function, which decides how much of
an item may be shown. Then the values of the configuration's secrets are masked in it, and last it is cut to length.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from streamweave_lab.config.secrets import Secrets
from streamweave_lab.graph.items.redaction import Redact, redact_error, redact_item, redact_traceback, show_item
from streamweave_lab.showing import LONGEST, cut_to, show_briefly, show_text
from streamweave_lab.tracebacks.own_line import end_of

_LONGEST_SECRET = 4000
"""A text is first made this many characters too long: a secret that is cut in half could not be found and masked."""
_MAX_ERROR_CHARACTERS = 300
_MAX_TRACEBACK_CHARACTERS = 4000


@dataclass(eq=False, repr=False)
class ItemTexts:
    """Describes the items and errors of one run as text. No method raises."""

    redact: Redact
    secrets: Secrets

    def item(self, port: str, item: Any, limit: int = LONGEST) -> str:
        """Return at most `limit` characters about an item at a port."""
        draft_limit = limit + _LONGEST_SECRET if self.secrets.any else limit  # `any`: there are secrets
        if self.redact is show_item:  # nothing is redacted
            return self._mask_and_cut(show_briefly(item, draft_limit), limit)
        shown = redact_item(self.redact, port, item)
        # The `str` of a container is its `repr`, which `show_briefly` writes without going through all of it.
        write = show_briefly if type(shown) in (dict, list, tuple) else show_text
        return self._mask_and_cut(write(shown, draft_limit), limit)

    def error(self, error: BaseException) -> str:
        """Return the class and the beginning of the text of an error."""
        return self._mask_and_cut(redact_error(self.redact, error), _MAX_ERROR_CHARACTERS)

    def traceback(self, error: BaseException) -> str:
        """Return the end of the traceback of an error, with the user's line."""
        return end_of(self.secrets.hide(redact_traceback(self.redact, error)), _MAX_TRACEBACK_CHARACTERS)

    def _mask_and_cut(self, text: str, limit: int) -> str:
        return cut_to(self.secrets.hide(text), limit)
