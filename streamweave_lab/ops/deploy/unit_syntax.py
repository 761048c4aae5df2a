"""Escape text for systemd units, so that systemd reads the same text: systemd.syntax(7), systemd.service(5).

Each kind of setting has its own rules. Specifiers (`%`) are replaced in all of them, variables (`$`) only in the
arguments of a command, and only commands and variables may be quoted.
"""

from __future__ import annotations

import re

from streamweave_lab.config.messages import printable

STATE_FOLDER = "\0"
"""A placeholder that callers put into an argument where the specifier `%S` (/var/lib) should stand.

A literal `%S` would be escaped. No real argument can contain a zero byte, so this one is replaced after the escaping.
"""

_NEEDS_NO_QUOTES = re.compile(r"[\w@%+=:,./$\0-]+")
_ESCAPES = {"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r", "\t": "\\t"}
_QUOTES_AND_BACKSLASH = frozenset("\"'\\")


def command(program: str, arguments: list[str]) -> str:
    """Return the value of ExecStart= that runs `program`, an absolute path, with these arguments."""
    # systemd refuses these characters in a program's path, even if they are escaped, but accepts them in an argument.
    if _QUOTES_AND_BACKSLASH & set(program):
        return " ".join(["/usr/bin/env", *map(_argument, [program, *arguments])])
    return " ".join([_quoted(escape_specifiers(program)), *map(_argument, arguments)])


def variable(name: str, value: str) -> str:
    """Return the value of Environment= that sets one variable."""
    return _quoted(escape_specifiers(f"{name}={value}"))


def escape_specifiers(text: str) -> str:
    """Return text for a setting that is never quoted, such as WorkingDirectory=."""
    return text.replace("%", "%%")


def description(value: str) -> str:
    """Return the value of Description=, on one line."""
    line = escape_specifiers(printable(value, 500))  # at most 500 characters
    return f"{line}." if line.endswith("\\") else line  # a backslash at the end would join it with the next line


def path_problem(what: str, value: str) -> str | None:
    """Return why a unit cannot hold the path `value`; None if it can. `what` names the path in that sentence."""
    has_bad_character = any(_is_control(character) or _is_undecodable_byte(character) for character in value)
    if not value.startswith("/") or has_bad_character:
        return f"{what} {value!r}: must be an absolute path, in UTF-8 and without control characters"
    if value.endswith((" ", "\\")):
        return f"{what} {value!r}: ends with a space or a backslash, which a unit cannot hold; rename it"
    return None


def _argument(text: str) -> str:
    return _quoted(escape_specifiers(text).replace("$", "$$")).replace(STATE_FOLDER, "%S")


def _quoted(text: str) -> str:
    """Quote one word of a command or of Environment=, if necessary."""
    if _NEEDS_NO_QUOTES.fullmatch(text):
        return text
    if text.isprintable() and not _QUOTES_AND_BACKSLASH & set(text):
        return f"'{text}'"
    return '"' + "".join(_ESCAPES.get(character) or _escaped(character) for character in text) + '"'


def _escaped(character: str) -> str:
    """Return a control character or an undecodable byte as a hexadecimal escape, and any other as it is."""
    if _is_undecodable_byte(character):
        return f"\\x{ord(character) & 0xFF:02x}"
    if _is_control(character) and character != STATE_FOLDER:
        return f"\\x{ord(character):02x}"
    return character


def _is_control(character: str) -> bool:
    return character < " " or character == "\x7f"


def _is_undecodable_byte(character: str) -> bool:
    """Return whether Python uses this character for a byte that is not UTF-8, as in the names of old files."""
    return "\udc80" <= character <= "\udcff"
