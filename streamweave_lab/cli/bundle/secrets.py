"""Find secrets in code and files, so that none reaches a bundle or a warning.

A secret is known by its value, if a setting, a node or a variable has it as one. Otherwise only its name or its form
can show it. Code with a secret is refused, so that test is narrow. Comments are only masked, so that test is wide.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from pydantic import SecretStr

from streamweave_lab.config.secrets import MASK, Secrets, revealed
from streamweave_lab.helpers.masking.undeclared_secrets import HARMLESS, TELLING_WORDS, holds_secret, is_secret_name

_NAMED_TEXT = re.compile(
    r"""
    \b \w* (?i:key) \ *=\ * ["'] [\w-]*? (?=[A-Za-z]*\d) [A-Za-z\d]{16}      # too random for the name of a column
    | (?: (?:getenv|environ\.get|environ\.setdefault) \( ["'] (\w+) ["'] ,     # the default of a variable
      | (?<![\w.-]) ([\w.-]+) (?: ["']: | ["'\]]* (?:: [\w .|]+?)? \ *= )    # a key, an argument or an assignment
    ) \s* (?: (?:\w+\.)? (?:live|Field) \( | \(\s* )? [bru]? ["'] [^\s"'{] [^\n"']{3,} (?<!\ ) ["']
    | Secret(?:Str|Bytes) \( b? ["'] [^"']
    | \b(?:auth\ *=\ *|BasicAuth|login) \( [^,()\n]+ , \ * ["'] [^"']
    """,
    re.VERBOSE,
)
_SUSPECT = re.compile(
    rf"{TELLING_WORDS}|creds|login|bearer|environ|_key\b|\b(set_)?env\b|^[!%].* -[up]|\b(?=[a-z]*\d)[a-z\d]{{16}}",
    re.IGNORECASE,
)
_VALUE = re.compile(r'''""".*?"""|\'\'\'.*?\'\'\'|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|(?<=#)[^\n]+''', re.DOTALL)
_SCANNED_BYTES = 8192
"""Files of secrets are small, and the patterns are too slow for all of a large table."""


def known_secrets(named_values: Iterable[tuple[str, object]]) -> Secrets:
    """Return the secrets among settings or variables. Their type shows them, or their name."""
    secrets, waiting = Secrets(), list(named_values)
    for name, value in waiting:  # it grows meanwhile
        if name.endswith("headers") and isinstance(value, dict):  # a WebServer hides all, also Accept
            waiting += [(str(header), revealed(text)) for header, text in value.items()]
        elif isinstance(value, str) and is_secret_name(name):
            secrets.learn(SecretStr(value))
        elif not is_harmless_query(name, value):
            secrets.learn(value)
    return secrets


def is_harmless_query(name: str, value: object) -> bool:
    """Return whether a setting is the query of an address without a key. A WebServer hides any query."""
    return name.rpartition(".")[2] == "query" and type(value) is SecretStr and not holds_secret(f"?{revealed(value)}")


def secret_lines(code: str, secrets: Secrets) -> list[int]:
    """Return the numbers of the lines of Python code that spell out a secret, also in a comment."""
    lines = code.split("\n")
    found = {code.count("\n", 0, match.end()) + 1 for match in _named_secrets(code)}
    texts = [(number, line.partition("# ")[2]) for number, line in enumerate(lines, 1)]
    # In a comment, `token=name` is code that was put aside. But `token: a1b2` is a note of its value.
    texts = [
        (number, text if "://" in text else re.sub(r": +(?=\S*\d\S*$)", "=", text.replace("=", " ")))
        for number, text in texts
    ]
    constants = (node for node in ast.walk(ast.parse(code)) if isinstance(node, ast.Constant))
    texts += [(node.end_lineno or 0, node.value) for node in constants if isinstance(node.value, str)]
    formatted = (node for node in ast.walk(ast.parse(code)) if isinstance(node, ast.JoinedStr))
    texts += [(node.end_lineno or 0, "".join(map(_spelt_out, node.values))) for node in formatted]
    found |= {number for number, text in texts if holds_secret(text) or secrets.hide_declared(text) != text}
    return sorted(number for number in found if HARMLESS not in lines[number - 1])


def masked(text: str, *, is_python: bool) -> str:
    """Return a statement for people to read. If it may have a secret, all its texts and comments are masked."""
    if not (holds_secret(text) or _SUSPECT.search(text) or any(map(is_secret_name, re.findall(r"\w+", text)))):
        return text
    if is_python:
        return _VALUE.sub(f'"{MASK}"', text)
    return re.sub(r"^(\W*\w*( \w+(?=[ =]))?).*", rf"\1 {MASK}", text, flags=re.DOTALL)  # a shell needs no quotes


def is_secret_file(file: Path, secrets: Secrets) -> bool:
    """Return whether the name or the beginning of a file suggests that it holds a secret."""
    if file.name.startswith(".") or file.suffix in (".env", ".key", ".p12", ".pfx", ".jks", ".keytab", ".ipynb"):
        return True
    with file.open("rb") as opened:
        text = opened.read(_SCANNED_BYTES).decode(errors="replace")
    keys = re.findall(r"^[ \t]*([\w.-]+) *[:=] *\S", text, re.MULTILINE)  # as in YAML, TOML and INI files
    columns = re.findall(r"(?i)passw(?:or)?d|api_?key", text.partition("\n")[0])
    names = (re.sub(r"(?i)(^|[-_.])key$|secrets|creds", "secret", file.stem), *keys, *columns)
    return any(map(is_secret_name, names)) or holds_secret(text) or secrets.hide_declared(text) != text


def _spelt_out(part: ast.expr) -> str:
    return str(part.value) if isinstance(part, ast.Constant) else "{}"


def _named_secrets(code: str) -> Iterator[re.Match[str]]:
    return (match for match in _NAMED_TEXT.finditer(code) if is_secret_name(match[1] or match[2] or "secret"))
