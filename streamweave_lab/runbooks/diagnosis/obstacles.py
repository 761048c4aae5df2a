"""Classify why an HTTP request to a running service failed, so that a runbook can propose the right remedy."""

from __future__ import annotations

import re
from typing import Literal

from streamweave_lab.errors import NotAllowedError, RemoteError

Obstacle = Literal["host", "proxy", "token", "tls", "address", "busy", "silence"]
"""In this order: the server refuses the host name; a proxy intervenes; the token is refused; TLS fails; the address is
wrong; the server has too many requests; nothing answers."""

# The client has one class of error for several causes, so only its words tell them apart.
_MESSAGE_PATTERNS: dict[Obstacle, str] = {
    "host": "this host name",
    "proxy": "a proxy |redirects to",
    "tls": "the certificate of| TLS",
    "address": "is not a run|no such host",
    "busy": "gets too many",
}


def obstacle_of(error: RemoteError) -> Obstacle:
    """Return the kind of obstacle behind an error of the HTTP client. It is "silence" if nothing answers."""
    is_timeout = "in time" in str(error)
    if not is_timeout:  # the message of a timeout mentions TLS as advice, and would match that pattern
        for obstacle, pattern in _MESSAGE_PATTERNS.items():
            if re.search(pattern, str(error)):
                return obstacle
    return "token" if isinstance(error, NotAllowedError) else "silence"
