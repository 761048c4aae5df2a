"""Add checksums to the pieces of large states, and verify and join them on reading. All stores use this.

A node's large state is stored as pieces (chunks of bytes), numbered from 0 in a named, append-only log, and a tail that
stays with the checkpoint. Successive checkpoints share a log. A `Pieces` value stands for the first `count` pieces of a
log; those in its `new` are not stored yet.

There are two checks. Each stored piece begins with a CRC of its log, number and content, which locates damage. And the
checkpoint's manifest, the JSON that describes it, has a running sha256 over all pieces that it uses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from zlib import crc32

from streamweave_lab.state.manifest import Manifest, find_damage, logs_in
from streamweave_lab.state.pieces import LostPiecesError, Pieces, chained
from streamweave_lab.state.spool import IN_MEMORY_BYTES, Spool, SpoolSpan
from streamweave_lab.state.store import Checkpoint

_CRC_BYTES = 4

Fetch = Callable[[str, int], Iterable[bytes | None]]
"""`fetch(log, count)` yields the first `count` pieces of a log as they are stored; None for one that is missing."""
States = Mapping[str, bytes | None]
"""Bytes by the name of the node; None where they are missing."""


def new_pieces(pieces: Pieces) -> Iterator[tuple[int, bytes]]:
    """Yield the number and the stored form of each new piece."""
    for number, piece in enumerate(pieces.new, pieces.count - len(pieces.new)):
        yield number, _with_crc(pieces.log, number, bytes(piece))


def check_earlier(pieces: Pieces, are_there: Callable[[str, set[int]], bool], *, node: str, where: str) -> None:
    """Raise LostPiecesError unless a store has the first and the last of the pieces that are not new.

    `are_there(log, numbers)` asks the store. `where` names the store in the message.
    """
    earlier = pieces.count - len(pieces.new)
    if earlier > 0 and not are_there(pieces.log, {0, earlier - 1}):
        raise LostPiecesError(
            f"{where} has lost earlier pieces of the state of node {node!r}; the next checkpoint writes all of it again"
        )


def without_pieces(checkpoint: Checkpoint, where: str) -> Checkpoint:
    """Join pieces and tails, for a store that cannot keep pieces. Raises: LostPiecesError unless all are new."""
    nodes = dict(checkpoint.nodes)
    for node, state in checkpoint.nodes.items():
        if state._before is not None:  # the pieces that come before the tail `data`
            check_earlier(state._before, lambda _log, _numbers: False, node=node, where=where)
            nodes[node] = replace(state, data=b"".join((*map(bytes, state._before.new), state.data)), _before=None)
    return replace(checkpoint, nodes=nodes)


def _with_crc(log: str, number: int, piece: bytes) -> bytes:
    return _crc(log, number, piece) + piece


def _crc(log: str, number: int, piece: bytes | memoryview) -> bytes:
    return crc32(piece, crc32(f"{log}/{number}".encode())).to_bytes(_CRC_BYTES, "little")


@dataclass
class _CheckedLog:
    """The result of reading a log."""

    digests: list[str] = field(default_factory=lambda: [""])
    """The sha256 of the first 0, 1, 2, ... pieces, as far as they are intact."""
    damage: str = ""
    """What is wrong with the piece after those; empty if no damage was found."""

    @property
    def intact_count(self) -> int:
        """How many pieces are known to be intact."""
        return len(self.digests) - 1


class PieceReader:
    """Reads and verifies states during one call of a store.

    It remembers the logs that it has checked. So if it gets the newest checkpoint first, it checks each log only once.
    `logs_in(manifest)` gives the Pieces of each node, and `find_damage` checks the tails.
    """

    def __init__(self, fetch: Fetch) -> None:
        self._fetch = fetch
        self._checked_logs: dict[str, _CheckedLog] = {}

    def problems(self, manifest: Manifest, tails: States) -> tuple[str, ...]:
        """Return a sentence for each damaged state. `tails` has the bytes of each node that follow its pieces."""
        for logs in logs_in(manifest).values():
            for pieces in logs:
                checked = self._checked_logs.get(pieces.log)
                if checked is None or (checked.intact_count < pieces.count and not checked.damage):
                    self._read_log(pieces, into=None)
        return find_damage(manifest, tails) + self._known_damage(manifest)

    def read_whole(
        self, manifest: Manifest, tails: States
    ) -> tuple[Mapping[str, bytes | SpoolSpan | None], tuple[str, ...]]:
        """Return the whole state of each node, and the problems. The states are of no use if there are any."""
        if problems := find_damage(manifest, tails) + self._known_damage(manifest):
            return tails, problems
        states: dict[str, bytes | SpoolSpan | None] = dict(tails)
        joined = Spool()
        for node, logs in logs_in(manifest).items():
            start = joined.size
            for pieces in logs:
                self._read_log(pieces, joined)
            joined.write(tails[node] or b"")
            state = SpoolSpan(joined, start, joined.size)
            states[node] = bytes(state) if len(state) < IN_MEMORY_BYTES else state
        return states, self._known_damage(manifest)

    def _read_log(self, pieces: Pieces, into: Spool | None) -> None:
        """Read a log up to its first damaged piece, and remember the result. Copy the content `into` a spool."""
        checked = _CheckedLog()
        for number, stored in enumerate(self._fetch(pieces.log, pieces.count)):
            piece = memoryview(stored or b"")[_CRC_BYTES:]
            if stored is None or stored[:_CRC_BYTES] != _crc(pieces.log, number, piece):
                checked.damage = "is missing" if stored is None else "does not match its checksum"
                break
            checked.digests.append(chained(checked.digests[-1], piece))
            if into is not None:
                into.write(piece)
        self._checked_logs[pieces.log] = checked

    def _known_damage(self, manifest: Manifest) -> tuple[str, ...]:
        """Return a sentence for each log of a checkpoint that has turned out damaged. This reads nothing."""
        problems = []
        for node, logs in logs_in(manifest).items():
            for pieces in logs:
                checked = self._checked_logs.get(pieces.log, _CheckedLog())
                what = f"of the state of node {node!r} (log {pieces.log})"
                intact = checked.intact_count
                if pieces.count > intact and checked.damage:
                    problems.append(f"piece {intact} {what} {checked.damage}")
                elif pieces.count <= intact and checked.digests[pieces.count] != pieces.sha256:
                    problems.append(f"pieces 0 to {pieces.count - 1} {what} do not match their sha256")
        return tuple(problems)
