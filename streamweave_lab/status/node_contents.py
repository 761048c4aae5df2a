"""What a node holds, as `run.state_of` tells it. All of it is text that the graph's `redact` allows."""

from __future__ import annotations

from dataclasses import dataclass
from html import escape

from streamweave_lab.showing import printable


@dataclass(frozen=True)
class KeyValue:
    """A value of a key; in an open window, the value so far."""

    value: str
    window: str = ""
    """From when to when its window is; "" if it is in none."""
    items: int | None = None
    """How many items went into it, if the node knows that."""
    basis: str = ""
    """How it comes about, such as "15 / 3" for a mean."""

    def __str__(self) -> str:
        about = [self.basis, "" if self.items is None else f"{self.items:,} item{'s' * (self.items != 1)}"]
        why = "; ".join(filter(None, about))
        return f"{self.window and self.window + ': '}{self.value}{why and f'  ({why})'}"


@dataclass(frozen=True)
class KeyContents:
    """What a node holds for one key."""

    key: str
    """The key as Python writes it; "<not shown>" if the graph's `redact` hides it."""
    values: tuple[KeyValue, ...] = ()
    """Its value, or one for each open window; at most 20."""
    timers: tuple[str, ...] = ()
    """What will happen to it, and when; at most 20."""
    has_more: bool = False
    """Whether it has more windows or timers than these."""
    bytes: int | None = None
    """About how much memory it takes. None in a look-up."""
    shard: int | None = None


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
    """About how much memory all keys and their values take."""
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
            lines += [
                f"  {each.key}{_about(each) and f'  ({_about(each)})'}",
                *(f"    {line}" for line in _lines(each)),
            ]
        return printable("\n".join(lines))

    def _repr_html_(self) -> str:
        rows = [(name, "", [value]) for name, value in self.attributes]
        rows += [(each.key, _about(each), _lines(each)) for each in self.keys]
        cell = '<td style="text-align:left;vertical-align:top">{}</td>'.format
        body = "".join(
            f"<tr>{cell(escape(key))}{cell('<br>'.join(map(escape, lines)))}{cell(about)}</tr>"
            for key, about, lines in rows
        )
        return printable(f'<div class="tex2jax_ignore"><p>{escape(self.summary)}</p><table>{body}</table></div>')


def bytes_text(size: int) -> str:
    """Return an estimate with two digits, such as "1.2 MB"."""
    short = float(f"{size:.2g}")
    for unit, factor in (("GB", 1e9), ("MB", 1e6), ("kB", 1e3)):
        if short >= factor:
            return f"{short / factor:g} {unit}"
    return f"{short:g} bytes"


def _about(key: KeyContents) -> str:
    size, shard = key.bytes and bytes_text(key.bytes), key.shard is not None and f"shard {key.shard}"
    return ", ".join(each for each in (size, shard) if isinstance(each, str))


def _lines(key: KeyContents) -> list[str]:
    return [*map(str, key.values), *key.timers, *["and more"] * key.has_more]
