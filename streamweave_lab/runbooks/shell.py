"""Refuse runbook notebooks on Windows: their commands need a POSIX shell, and their drills need signals."""

from __future__ import annotations

import sys

from streamweave_lab.errors import StreamweaveError


def check_shell() -> None:
    """Raise StreamweaveError on Windows."""
    if sys.platform == "win32":
        raise StreamweaveError(
            "the runbooks and their drills run commands in a POSIX shell, which Windows does not have; "
            "open them on Linux, macOS or in WSL"
        )
