"""Say what kind of obstacle has kept a request from a run."""

from __future__ import annotations

import re
from typing import Literal

from streamweave_lab.errors import NotAllowedError, RemoteError

Obstacle = Literal["host", "proxy", "token", "tls", "address", "busy", "silence"]

# The client has one class of error for several causes, so only its words tell them apart.
_WORDS: dict[Obstacle, str] = {
    "host": "this host name",
    "proxy": "a proxy |redirects to",
    "tls": "the certificate of| TLS",
    "address": "is not a run|no such host",
    "busy": "gets too many",
}


def obstacle_of(error: RemoteError) -> Obstacle:
    """Return the obstacle that an error of the client tells of. It is "silence" if nothing answers."""
    if "in time" not in str(error):  # that message proposes TLS too
        for name, words in _WORDS.items():
            if re.search(words, str(error)):
                return name
    return "token" if isinstance(error, NotAllowedError) else "silence"
