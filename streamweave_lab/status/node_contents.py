"""The result of `run.state_of`, which shows the state that a node holds, and how that result prints.

Most nodes keep their state by key, such as a total for each customer. So a `NodeContents` has some `KeyContents`, and
each of these has a `KeyValue` for each open time window. The user asks either for the largest keys, or for one key,
which is called a look-up here. Keys and values are text, already filtered by the graph's privacy setting `redact`.
"""

from __future__ import annotations

from dataclasses import dataclass
from html import escape

from streamweave_lab.helpers.platforms.hosts import styled
from streamweave_lab.helpers.showing import how_many, printable


@dataclass(frozen=True)
class KeyValue:
    """A value of a key; in an open window, the value so far."""

    value: str
    window: str = ""
    """The start and end of its time window, as text; "" if it is in none."""
    items: int | None = None
    """How many items went into it, if the node knows that."""
    basis: str = ""
    """How the value is computed, such as "15 / 3" for a mean."""

    def __str__(self) -> str:
        details = [self.basis] if self.basis else []
        if self.items is not None:
            details.append(how_many(self.items, "item"))
        text = f"{self.window}: {self.value}" if self.window else self.value
        return f"{text}  ({'; '.join(details)})" if details else text


@dataclass(frozen=True)
class KeyContents:
    """What a node holds for one key."""

    key: str
    """The key as Python writes it; "<not shown>" if the graph's `redact` hides it."""
    values: tuple[KeyValue, ...] = ()
    """Its value, or one for each open window; at most 20."""
    timers: tuple[str, ...] = ()
    """Its timers, each with what will happen and when; at most 20."""
    has_more: bool = False
    """Whether it has more windows or timers than these."""
    bytes: int | None = None
    """About how much memory it takes. None in a look-up."""
    shard: int | None = None
    """Which of the parallel copies of the graph has the key, if there are several."""


@dataclass(frozen=True, repr=False)
class NodeContents:
    """What a node holds. Printed or in a notebook, it reads as a few sentences and a list of keys."""

    node: str
    summary: str
    """The answer in words, with what is estimated or missing."""
    keys: tuple[KeyContents, ...] = ()
    """The largest keys, or the key that was asked for."""
    key_count: int | None = None
    """How many keys the node has. None in a look-up, and for a node that keeps nothing by key."""
    is_count_exact: bool = True
    """If False, there may be more keys than `key_count`."""
    bytes: int = 0
    """About how much memory its whole state takes, as in the Status."""
    measured: float = 1.0
    """The share of the state that was read. Below 1, a larger key, or the one asked for, may have been missed."""
    attributes: tuple[tuple[str, str], ...] = ()
    """Of a node of your own class: the attributes that it has set, other than its arguments."""
    waiting: int = 0
    """Items that it has received, and that are in no key's value yet."""
    frontier: float | None = None
    """How far event time has come at the node."""
    missing_shards: tuple[int, ...] = ()
    """The shards that have ended, so that their keys are not in this answer."""
    has_ended: bool = False
    """Whether the node is gone from all processes that could be asked."""

    def __repr__(self) -> str:
        lines = [self.summary, *(f"  {name} = {value}" for name, value in self.attributes)]
        for each in self.keys:
            note = _size_and_shard(each)
            lines.append(f"  {each.key}  ({note})" if note else f"  {each.key}")
            lines += [f"    {line}" for line in _value_lines(each)]
        return printable("\n".join(lines))

    @styled
    def _repr_html_(self) -> str:
        rows = [(name, "", [value]) for name, value in self.attributes]
        rows += [(each.key, _size_and_shard(each), _value_lines(each)) for each in self.keys]
        cell = '<td style="text-align:left;vertical-align:top">{}</td>'.format
        body = "".join(
            f"<tr>{cell(escape(key))}{cell('<br>'.join(map(escape, lines)))}{cell(note)}</tr>"
            for key, note, lines in rows
        )
        # The class keeps a notebook from taking the text between two dollar signs for a formula.
        return printable(f'<div class="tex2jax_ignore"><p>{escape(self.summary)}</p><table>{body}</table></div>')


def bytes_text(size: int) -> str:
    """Return a size in bytes with two significant digits, such as "1.2 MB"."""
    rounded = float(f"{size:.2g}")
    for unit, factor in (("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if rounded >= factor:
            return f"{rounded / factor:g} {unit}"
    return f"{rounded:g} bytes"


def _size_and_shard(key: KeyContents) -> str:
    parts = []
    if key.bytes:
        parts.append(bytes_text(key.bytes))
    if key.shard is not None:
        parts.append(f"shard {key.shard}")
    return ", ".join(parts)


def _value_lines(key: KeyContents) -> list[str]:
    lines = [*map(str, key.values), *key.timers]
    if key.has_more:
        lines.append("and more")
    return lines
