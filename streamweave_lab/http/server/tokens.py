"""The bearer token of a run's HTTP server: where it comes from, and how a client's token is compared with it.

`find_token` takes it from an argument, a file or the environment, or makes a random one. A token in a file can be
replaced while the server runs. `Token.fits` notices that at the next request; the server also calls `Token.check_file`
regularly, which reports a file that has become unusable.
"""

from __future__ import annotations

import hashlib
import hmac
import os
import secrets
from collections.abc import Callable, Mapping
from pathlib import Path

from streamweave_lab.config.text import UnreadableFileError, clean_environ, read_secret, strip_secret
from streamweave_lab.errors import ConfigError

MIN_EXPOSED_LENGTH = 16
"""The fewest characters that a token needs if other machines can reach the server."""
_HOW_TO_MAKE_ONE = "make one with: python -c 'import secrets; print(secrets.token_urlsafe(32))'"


FileStamp = tuple[int, int, int]
"""The ctime, the inode and the size of a file. If they are the same as before, the file counts as unchanged."""
EmitEvent = Callable[[str, str, str], None]
"""Emits an event of the run: its name, message and level."""


class Token:
    """The secret that clients must send. A token from a file is read again when the file changes.

    A new token must meet the same conditions as the first; they are stricter for a server that is `exposed` to other
    machines. While the file holds no usable token, the old one stays valid.
    """

    def __init__(
        self, text: str, path: Path | None = None, *, is_generated: bool = False, exposed: bool = False
    ) -> None:
        self.text = text
        self.is_generated = is_generated
        """Whether the token is a random one, because the user gave none."""
        self.emit_event: EmitEvent = lambda _event, _message, _level: None
        """Set this to report a new token, and a file without a usable one."""
        self.path = path
        """The file that `check_file` checks; None if the token is not from a file."""
        self._exposed = exposed
        self._loaded_stamp = file_stamp(path)
        """The stamp of the file when `text` was read from it."""
        self._checked_stamp = self._loaded_stamp
        """The stamp that the previous `check_file` saw."""
        self._reported_problem: str | None = None
        """The last warning about the file; None while the file is usable."""

    def __repr__(self) -> str:
        return "Token(**********)"

    def fits(self, candidate: str) -> bool:
        """Return whether `candidate` is the token. Takes the same time for every text."""
        stamp = file_stamp(self.path)
        if stamp is not None and stamp != self._loaded_stamp:
            self._reload(stamp)
        # Digests are compared, because comparing the texts would reveal the length of the token.
        return hmac.compare_digest(_digest(self.text), _digest(candidate))

    def check_file(self) -> None:
        """Read the file if it has changed, and report what is wrong with it. Call this every few seconds."""
        stamp = file_stamp(self.path)
        is_being_written = stamp != self._checked_stamp
        self._checked_stamp = stamp
        if is_being_written:  # judge the file only once it has stayed the same for two checks
            return
        is_missing = stamp is None
        if is_missing or stamp != self._loaded_stamp or self._reported_problem is not None:
            problem = self._reload(stamp)
            is_new = problem != self._reported_problem
            if problem and is_new:
                self._reported_problem = problem
                self.emit_event("token.refused", f"{problem}; until then the old token stays valid", "warning")

    def _reload(self, stamp: FileStamp | None) -> str | None:
        """Use the token in the file. Return what is wrong with it, if anything; then the old token stays valid."""
        assert self.path is not None  # noqa: S101 - only a token from a file is read again
        try:
            text = _read_token(self.path, self._exposed)
        except ConfigError as error:
            return str(error)
        is_new = text != self.text
        was_unusable = self._reported_problem is not None
        self.text = text
        self._loaded_stamp = stamp
        self._reported_problem = None
        if is_new:
            self.emit_event("token.renewed", f"token file {self.path}: the server now expects the new token", "info")
        elif was_unusable:
            self.emit_event("token.renewed", f"token file {self.path}: it holds the token again", "info")
        return None


def find_token(
    token: str | None, token_file: str | os.PathLike[str] | None, environ: Mapping[str, str], *, exposed: bool
) -> Token:
    """Return the token from the arguments or the environment; if neither has one, a random one.

    Raises: ConfigError if both a token and a file are given, or if the token or its file cannot be used.
    """
    if token is not None and token_file is not None:
        raise ConfigError("token", ("token and token_file are both given; give one of them",))
    if token is None and token_file is None:
        environ = clean_environ(environ)
        token = environ.get("STREAMWEAVE_TOKEN")
        token_file = environ.get("STREAMWEAVE_TOKEN_FILE")
        if token is not None and token_file is not None:
            both = "STREAMWEAVE_TOKEN and STREAMWEAVE_TOKEN_FILE are both set; unset one of them"
            raise ConfigError("environment", (both,))
    if token_file is not None:
        path = Path(token_file)
        return Token(_read_token(path, exposed), path, exposed=exposed)
    if token is not None:
        return Token(_validated(strip_secret(token), "token", exposed))
    return Token(secrets.token_urlsafe(32), is_generated=True)


def _read_token(path: Path, exposed: bool) -> str:
    source = f"token file {path}"
    try:
        text = read_secret(path).strip()
    except UnreadableFileError as error:
        remedy = "check that the file exists and that the user of this process may read it"
        raise ConfigError(source, (f"it cannot be read: {error}; {remedy}",)) from error
    return _validated(text, source, exposed)


def _validated(text: str, source: str, exposed: bool) -> str:
    """Return `text` if it can be a token. Raises: ConfigError, which names `source` as the place of the mistake."""
    if not text:
        raise ConfigError(source, (f"it is empty; {_HOW_TO_MAKE_ONE}",))
    if not (text.isascii() and text.isprintable() and " " not in text):
        raise ConfigError(
            source, (f"a token is one line of visible ASCII characters without spaces; {_HOW_TO_MAKE_ONE}",)
        )
    if exposed and len(text) < MIN_EXPOSED_LENGTH:
        raise ConfigError(
            source, (f"it is too short; use at least {MIN_EXPOSED_LENGTH} characters; {_HOW_TO_MAKE_ONE}",)
        )
    return text


def file_stamp(path: Path | None) -> FileStamp | None:
    """Return the stamp of the file; None if there is no path, or the file cannot be found."""
    if path is None:
        return None
    try:
        stat = path.stat()
    except OSError:
        return None
    return stat.st_ctime_ns, stat.st_ino, stat.st_size


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode("utf-8", "surrogateescape")).digest()
