"""Build the pieces of SQL that the sinks for SQLite and PostgreSQL share: quoted names, and the clause of an upsert."""

from __future__ import annotations

from collections.abc import Iterable, Sequence


def quote(name: str) -> str:
    """Return `name` as an SQL identifier."""
    return '"' + name.replace('"', '""') + '"'


def listed(names: Iterable[str]) -> str:
    """Return the names quoted, and separated by commas."""
    return ", ".join(map(quote, names))


def key_columns(key: str | Sequence[str] | None) -> tuple[str, ...]:
    """Return a sink's argument `key` as a tuple of column names."""
    if key is None:
        return ()
    return (key,) if isinstance(key, str) else tuple(key)


def on_conflict(names: Iterable[str], key: Sequence[str]) -> str:
    """Return the end of an INSERT by which a row replaces the one with the same key; "" without a key."""
    if not key:
        return ""
    changes = ", ".join(f"{quote(name)} = excluded.{quote(name)}" for name in names if name not in key)
    return f" ON CONFLICT ({listed(key)}) DO " + (f"UPDATE SET {changes}" if changes else "NOTHING")
