"""Keep the error of one TLS connection from closing the others of a Dask process.

OpenSSL has one queue of errors for each thread. Its newer versions put a failed write there, and Python leaves it
there (https://github.com/python/cpython/issues/148594). Every connection that waits for data then gets that error. So
a scheduler that writes to a worker which has just gone would lose its other workers too.
"""

from __future__ import annotations

import ssl
from contextlib import suppress

from tornado.iostream import SSLIOStream

_close = SSLIOStream.close_fd


def clear_errors_at_each_close() -> None:
    """Make Tornado clear OpenSSL's errors each time it closes a TLS connection."""
    # Dask connects through Tornado and has no hook for this. So we replace the method, which mypy forbids.
    SSLIOStream.close_fd = _close_and_clear_errors  # type: ignore[method-assign, assignment]


def _close_and_clear_errors(self: SSLIOStream) -> None:
    _close(self)
    # Python has no function that empties the queue, but OpenSSL does it at the start of a handshake.
    in_memory = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_side=True)
    with suppress(ssl.SSLError):
        in_memory.do_handshake()
