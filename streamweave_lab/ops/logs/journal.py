"""Give lines a priority in systemd's journal, so that `journalctl -p warning` finds them.

The journal takes the priority from a prefix such as "<4>", which it removes: see sd-daemon(3).
"""

import os
from contextlib import suppress
from textwrap import indent

_PREFIX_BY_LEVEL = {"debug": "<7>", "info": "", "warning": "<4>", "error": "<3>"}


def for_journal(text: str, level: str) -> str:
    """Return text for standard error. If that is the journal, each line gets the prefix of the level."""
    with suppress(OSError):
        stderr = os.fstat(2)
        # A process inherits the variable even if its output goes elsewhere.
        if os.environ.get("JOURNAL_STREAM") == f"{stderr.st_dev}:{stderr.st_ino}":
            return indent(text, _PREFIX_BY_LEVEL[level])
    return text
