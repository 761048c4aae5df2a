"""The two ways in which the download of a file fails: for good, or by an outage that is worth another try.

Their messages never quote an address or a header, because those may hold credentials.
"""

from __future__ import annotations


class DownloadError(OSError):
    """A failure that another try would not cure. `status` is the HTTP status, if the server's answer is the cause."""

    def __init__(self, reason: str, status: int | None = None) -> None:
        super().__init__(reason)
        self.status = status


class OutageError(DownloadError):
    """A failure that may be temporary. `retry_after` is the number of seconds that the server has asked to wait."""

    def __init__(self, reason: str, retry_after: float = 0.0) -> None:
        super().__init__(reason)
        self.retry_after = retry_after
