"""The package's messages that tests check are in one file, `messages.txt`: see its head for how to reword one.

Tests refer to a message by a short key:

    with pytest.raises(GraphError, match=wording("a node name with a space")):  # this text is in the error's
    assert mentions(answer.stdout, "no such node")  # this text is in the output
    assert event.text == wording("the last checkpoint failed")  # this is the whole text
"""

import ast
import re
from collections.abc import Iterable
from difflib import SequenceMatcher
from pathlib import Path
from typing import Any

FILE = Path(__file__).with_name("messages.txt")
_ANY = "…"
_VOLATILE = (  # differs from run to run, so it is not part of a message
    r"(?<![\w.])/(?:tmp|private|var/folders)/[^\s'\",;:)]+",
    r"(?<=127\.0\.0\.1:)\d+|(?<=localhost:)\d+|(?<=process )\d+|(?<=pid )\d+",
    r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)?",
    r"\b0x[0-9a-f]+\b|\d+\.\d+(?= m?s\b)",
)


def read(file: Path = FILE) -> tuple[str, dict[str, str]]:
    """Return the head of the file and its messages by key."""
    head, _, body = file.read_text(encoding="utf-8").partition("\n\n")
    found = re.findall(r"^(\S.*)\n((?:(?: {4}.*)?\n)+)", body.rstrip("\n") + "\n", re.MULTILINE)
    return head, {key: re.sub(r"^ {4}", "", text, flags=re.MULTILINE).strip("\n") for key, text in found}


def write(head: str, messages: dict[str, str], file: Path = FILE) -> None:
    """Write the messages in the order of their keys, each as a paragraph."""
    texts = (f"{key}\n{re.sub('^(?=.)', '    ', messages[key], flags=re.MULTILINE)}\n" for key in sorted(messages))
    file.write_text("\n".join((head + "\n", *texts)), encoding="utf-8")


def used() -> set[str]:
    """Return the keys that tests refer to."""
    sources = (file.read_text(encoding="utf-8") for file in FILE.parent.rglob("*.py"))
    calls = (
        (node.func.id, node.args)
        for source in sources
        if "wording(" in source or "mentions(" in source
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in ("wording", "mentions")
    )
    keys = (arguments[name == "mentions"] for name, arguments in calls)
    return {key.value for key in keys if isinstance(key, ast.Constant)}


def save() -> None:
    """Write the new wordings that this run has found, and leave out messages that no test uses."""
    head, messages = read()
    keys = used()
    write(head, {key: text for key, text in (messages | (reworded or {})).items() if key in keys})


_messages = read()[1]
reworded: dict[str, str] | None = None  # with `pytest --reword`: the new texts
unchanged: set[str] = set()  # the keys whose old text was met


class Wording(str):
    """A message as a regular expression, which `match=` takes. `==` compares it with a whole text."""

    key: str
    values: dict[str, Any]

    __slots__ = ("key", "values")

    def __new__(cls, key: str, **values: Any) -> "Wording":
        if key not in _messages and reworded is None:
            raise KeyError(f"{FILE.name} has no message {key!r}; run the test once with --reword to add it")
        pieces = re.split(rf"({_ANY}|{{\w+}})", _messages.get(key, ""))
        said = super().__new__(cls, "".join(_pattern(piece, values) for piece in pieces))
        said.key, said.values = key, values
        return said

    def __eq__(self, text: object) -> bool:
        if isinstance(text, Wording) or not isinstance(text, str):
            return self is text
        return self._fits(re.fullmatch(rf"\s*{self}\s*", text)) or self._reword(text)

    def __ne__(self, text: object) -> bool:
        return not self == text

    __hash__ = str.__hash__

    def is_in(self, text: str) -> bool:
        """Return whether the text contains the message."""
        if self._fits(re.search(self, text)):
            return True
        old = _messages.get(self.key)
        return self._reword(_line_about(self.key, text) if old is None else _nearest(old, text))

    def _fits(self, found: re.Match[str] | None) -> bool:
        if found is None or self.key not in _messages:
            return False
        unchanged.add(self.key)
        return True

    def _reword(self, new: str) -> bool:
        """Note the new text of the message, if that is asked for."""
        if reworded is None:
            return False
        for name, value in sorted(self.values.items(), key=lambda pair: -len(str(pair[1]))):
            new = new.replace(str(value), f"{{{name}}}")
        new = re.sub("|".join(_VOLATILE), _ANY, new).strip()
        reworded[self.key] = _common(reworded.get(self.key, new), new)
        return True


def wording(key: str, **values: Any) -> Wording:
    """Return the message with this key; `{name}` in it stands for a value that the test gives by name."""
    return Wording(key, **values)


class _Missing:
    """False, and shows in a failed assertion which text was not there."""

    def __init__(self, message: Wording, text: str) -> None:
        self._message, self._text = message, text

    def __bool__(self) -> bool:
        return False

    def __repr__(self) -> str:
        wanted = _messages.get(self._message.key)
        return f"no {wanted!r} ({self._message.key!r} in {FILE.name}; reworded? use --reword) in:\n{self._text}\n"


def mentions(text: str | Iterable[str], message: str, **values: Any) -> Any:
    """Return whether the text, or one of several, contains the message with this key."""
    whole = text if isinstance(text, str) else "\n".join(text)
    wanted = message if isinstance(message, Wording) else Wording(message, **values)
    return wanted.is_in(whole) or _Missing(wanted, whole)


def _pattern(piece: str, values: dict[str, Any]) -> str:
    if piece == _ANY:
        return ".*"
    if piece[:1] == "{" and piece[1:-1] in values:
        piece = str(values[piece[1:-1]])
    return re.sub(r"([][(){}.*+?^$|\\])", r"\\\1", piece)


def _nearest(old: str, text: str) -> str:
    """Return the part of a text, from one punctuation mark to another, that is most like the old message."""
    cuts = [0, *(found.end() for found in re.finditer(r"[;:.,] |\n", text)), len(text)]
    parts = [
        text[start:end].strip(" ;:,\n")
        for place, start in enumerate(cuts)
        for end in cuts[place + 1 :]
        if len(old) / 2 <= end - start <= 2 * len(old) + 20
    ]
    return max(parts, key=lambda part: _likeness(old, part), default=text)


def _line_about(key: str, text: str) -> str:
    """Return the line of a text that has most of a key's words."""
    words = set(key.split())
    return max(text.splitlines() or [text], key=lambda line: len(words & set(re.findall(r"[\w'-]+", line))))


def _likeness(old: str, new: str) -> float:
    return SequenceMatcher(None, old, new, autojunk=False).ratio()


def _common(first: str, second: str) -> str:
    """Return a message that fits both texts."""
    if first == second:
        return first
    words, others = re.split(r"(\s+)", first), re.split(r"(\s+)", second)
    pieces: list[str] = []
    for what, start, end, _, _ in SequenceMatcher(None, words, others, autojunk=False).get_opcodes():
        pieces.append("".join(words[start:end]) if what == "equal" else _ANY)
    return re.sub(f"{_ANY}(?:{_ANY}| )*{_ANY}", _ANY, "".join(pieces))
