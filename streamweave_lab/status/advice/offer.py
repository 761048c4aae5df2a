"""Advice: one change that `run.tune` could make, with its reason, its price, and the lines that would keep it."""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass
from typing import Literal

from streamweave_lab.config.tuning import section_among
from streamweave_lab.helpers.showing import json_literal, printable
from streamweave_lab.status.document import Status
from streamweave_lab.status.lateness.answer import number_text

Cause = Literal["slots", "late", "silent"]
Tuning = dict[str, dict[str, float]]

_VERIFY_SECONDS = 5


@dataclass(frozen=True, repr=False)
class Advice:
    """A change that should cure a diagnosis. `await run.try_advice(advice)` makes it, and measures its effect."""

    cause: Cause
    """All slots of a node are in use, items come late, or a silent source or split holds event time back."""
    node: str
    """The node of the diagnosis. For late items it is the window or join, while the change is to its sources."""
    diagnosis: str
    tuning: Tuning
    """The new arguments by node, as `run.tune` takes them. Durations are in seconds."""
    label: str
    """The change in a few words, such as "Raise concurrency to 16"."""
    price: str
    """What it costs, such as "four times as many calls at once"."""
    code: str
    """What to write in the program to keep the change, a line for each node."""
    file: str
    """The lines that keep it in a configuration file."""
    key: str
    """Names the diagnosis, such as "slots:tax". It stays the same if the advised value changes."""
    warning: str = ""
    """A risk besides the price, such as that one refused call fails the run; empty if none is known."""

    def __hash__(self) -> int:
        return hash((self.key, self.file))

    @property
    def verify(self) -> float:
        """The `verify` with which to make the change: more calls at once may be refused, and are then taken back."""
        return _VERIFY_SECONDS if self.cause == "slots" else 0

    @property
    def call(self) -> str:
        """The call that makes the change, such as `run.tune("tax", concurrency=16)`."""
        if len(self.tuning) > 1:
            return f"run.tune({json.dumps(self.tuning, ensure_ascii=False)})"
        ((node, arguments),) = self.tuning.items()
        return f"run.tune({json_literal(node)}, {_keywords(arguments)})"

    @property
    def sentence(self) -> str:
        """The change and its price, to stand next to the diagnosis."""
        changes = " and ".join(f"{node} to {_keywords(arguments)}" for node, arguments in self.tuning.items())
        return f"tune {changes} while the run goes on; the price: {self.price}"

    def __str__(self) -> str:
        warning = f"\n  warning {self.warning}" if self.warning else ""
        return printable(f"{self.diagnosis}\n  change  await {self.call}\n  price   {self.price}{warning}")

    __repr__ = __str__


def offer(
    status: Status,
    cause: Cause,
    node: str,
    *,
    diagnosis: str,
    tuning: Tuning,
    label: str,
    price: str,
    warning: str = "",
) -> Advice:
    """Return an Advice, with the lines for the program and for the file."""
    tuning = {name: {key: _plain(value) for key, value in each.items()} for name, each in tuning.items()}
    code = [f"{status.node(name).kind}({json_literal(name)}, ..., {_keywords(each)})" for name, each in tuning.items()]
    section = section_among(status.config.sources if status.config else (), status.tunable)
    tables = [_table(section, name, each) for name, each in tuning.items()]
    return Advice(
        cause, node, diagnosis, tuning, label, price, "\n".join(code), "\n\n".join(tables), f"{cause}:{node}", warning
    )


def is_in_force(advice: Advice, status: Status) -> bool:
    """Return whether a Status shows the advised values."""
    return all(values.items() <= status.tunable.get(node, {}).items() for node, values in advice.tuning.items())


def command_line(advice: Advice, *options: str) -> str:
    """Return the shell command that makes the change of an Advice, with further `options` such as --why."""
    words = []
    if advice.verify:
        options = ("--verify", f"{advice.verify:g}", *options)
    for node, arguments in advice.tuning.items():
        words += [node, *(f"{argument}={value}" for argument, value in arguments.items())]
    if any(node.startswith("-") for node in advice.tuning):  # it would be taken for an option
        return shlex.join(["streamweave-lab", "tune", *options, "--", *words])
    return shlex.join(["streamweave-lab", "tune", *words, *options])


def _plain(value: float) -> float:
    return int(value) if value == int(value) else value


def _keywords(arguments: dict[str, float]) -> str:
    return ", ".join(f"{name}={number_text(value)}" for name, value in arguments.items())


def _table(section: str, node: str, arguments: dict[str, float]) -> str:
    key = json_literal(node) if "." in node else node
    return "\n".join([f"[{section}.{key}]", *(f"{name} = {number_text(value)}" for name, value in arguments.items())])
