"""The TLS certificate of a run's HTTP server, which can be renewed without a restart.

The server calls `Certificate.check_files` regularly. It loads changed files once two checks in a row have found them
the same, so that it does not read half a renewal. If the new files cannot be used, the old certificate stays in use.
"""

from __future__ import annotations

import os
import ssl
from pathlib import Path
from typing import Any

from streamweave_lab.errors import ConfigError
from streamweave_lab.http.server.tokens import EmitEvent, FileStamp, file_stamp

File = str | os.PathLike[str]


class Certificate:
    """A certificate and its key, both PEM. Raises: ConfigError if the files cannot be used."""

    def __init__(self, certfile: File, keyfile: File | None) -> None:
        self.files = (certfile, keyfile)
        """The certificate, and the key unless it is in the same file."""
        self._loaded_stamps = self._stamps()
        """The stamps (inode, time and size) of the files when they were last read, whether or not they were usable."""
        self._checked_stamps = self._loaded_stamps
        """The stamps that the previous `check_files` saw."""
        self._context = tls_context(certfile, keyfile)

    def use_in(self, listening: ssl.SSLContext) -> None:
        """Use this certificate for all new connections of `listening`, instead of its own.

        Each connection gets the newest context, because loading a renewal into `listening` itself is not enough: it
        would keep the old certificate too if the new key is of another kind, such as RSA after EC.
        """

        def use_current_context(connection: Any, _name: str | None, _listening: ssl.SSLContext) -> None:
            connection.context = self._context

        # OpenSSL calls this in every handshake, and lets it choose another context for the connection.
        listening.sni_callback = use_current_context

    def check_files(self, emit_event: EmitEvent) -> None:
        """Read the files again if they have changed and are no longer being written."""
        stamps = self._stamps()
        are_being_written = stamps != self._checked_stamps
        self._checked_stamps = stamps
        if are_being_written or stamps == self._loaded_stamps:
            return
        self._loaded_stamps = stamps
        try:
            self._context = tls_context(*self.files)
        except ConfigError as error:
            emit_event("tls.refused", f"{error}; new connections use the old certificate", "warning")
        else:
            emit_event("tls.renewed", f"new connections use the new certificate in {_file_names(*self.files)}", "info")

    def _stamps(self) -> tuple[FileStamp | None, ...]:
        return tuple(file_stamp(Path(file)) for file in self.files if file is not None)


def tls_context(certfile: File, keyfile: File | None) -> ssl.SSLContext:
    """Return the TLS settings of a server with this certificate. Raises: ConfigError if the files cannot be used."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    try:
        context.load_cert_chain(certfile, keyfile, password=_refuse_password)
    except OSError as error:  # the base class of SSLError
        is_file_error = type(error) is not ssl.SSLError  # such as a missing file
        why = error.strerror if is_file_error and error.strerror else str(error)
        remedy = "certificate and key must be readable PEM files that belong together, the key without a password"
        raise ConfigError(f"TLS {_file_names(certfile, keyfile)}", (f"{why}; {remedy}",)) from error
    return context


def certificate_of(certfile: File | None, keyfile: File | None) -> Certificate | None:
    """Return the certificate; None without `certfile`. Raises: ConfigError if the files cannot be used."""
    if certfile is None and keyfile is not None:
        raise ConfigError("TLS", (f"keyfile {os.fspath(keyfile)} is given without certfile; give both",))
    return None if certfile is None else Certificate(certfile, keyfile)


def _file_names(*files: File | None) -> str:
    return " and ".join(os.fspath(each) for each in files if each is not None)


def _refuse_password() -> str:
    """Refuse an encrypted key, because OpenSSL would ask for the password at the terminal."""
    raise ConfigError("TLS", ("the key is encrypted with a password; save it without one",))
