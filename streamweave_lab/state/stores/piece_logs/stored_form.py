"""Pieces as every store keeps them: each begins with a CRC of its content and place, which finds a damaged one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from io import BytesIO
from zlib import crc32

from streamweave_lab.state.manifest import Manifest, find_damage, logs_in
from streamweave_lab.state.pieces import LostPiecesError, Pieces, chained
from streamweave_lab.state.store import Checkpoint

_CRC_BYTES = 4

Fetch = Callable[[str, int], Iterable[bytes | None]]
"""Yields the first so many pieces of a log as they are stored, and None for one that is missing."""
States = Mapping[str, bytes | None]


def new_pieces(pieces: Pieces) -> Iterator[tuple[int, bytes]]:
    """Yield the number and the stored form of each new piece."""
    for number, piece in enumerate(pieces.new, pieces.count - len(pieces.new)):
        yield number, _crc(pieces.log, number, piece) + piece


def check_earlier(pieces: Pieces, are_there: Callable[[str, set[int]], bool], *, node: str, where: str) -> None:
    """Raise LostPiecesError unless a store has the first and the last of the pieces that are not new."""
    if (earlier := pieces.count - len(pieces.new)) and not are_there(pieces.log, {0, earlier - 1}):
        raise LostPiecesError(
            f"{where} has lost earlier pieces of the state of node {node!r}; the next checkpoint writes all of it again"
        )


def without_pieces(checkpoint: Checkpoint, where: str) -> Checkpoint:
    """Return the checkpoint with whole states. Raises: LostPiecesError unless all its pieces are new."""
    nodes = dict(checkpoint.nodes)
    for node, state in checkpoint.nodes.items():
        if state._before is not None:
            check_earlier(state._before, lambda _log, _numbers: False, node=node, where=where)
            nodes[node] = replace(state, data=b"".join((*state._before.new, state.data)), _before=None)
    return replace(checkpoint, nodes=nodes)


def _crc(log: str, number: int, piece: bytes | memoryview) -> bytes:
    return crc32(piece, crc32(f"{log}/{number}".encode())).to_bytes(_CRC_BYTES, "little")


@dataclass
class _Seen:
    """What reading a log has shown."""

    digests: list[str] = field(default_factory=lambda: [""])
    """The sha256 of the first 0, 1, 2, ... pieces, as far as they are intact."""
    damage: str = ""
    """What is wrong with the piece after those."""


class PieceReader:
    """Reads the states of checkpoints for one call of a store. Given the newest first, it verifies each log once."""

    def __init__(self, fetch: Fetch) -> None:
        self._fetch = fetch
        self._seen: dict[str, _Seen] = {}

    def problems(self, manifest: Manifest, ends: States) -> tuple[str, ...]:
        """Return a sentence for each damaged state. `ends` has the bytes of each node that follow its pieces."""
        for logs in logs_in(manifest).values():
            for pieces in logs:
                seen = self._seen.get(pieces.log)
                if seen is None or (len(seen.digests) <= pieces.count and not seen.damage):
                    self._read(pieces, None)
        return find_damage(manifest, ends) + self._known_damage(manifest)

    def whole(self, manifest: Manifest, ends: States) -> tuple[States, tuple[str, ...]]:
        """Return the whole state of each node, and the problems. The states are of no use if there are any."""
        if problems := find_damage(manifest, ends) + self._known_damage(manifest):
            return ends, problems
        states = dict(ends)
        for node, logs in logs_in(manifest).items():
            joined = BytesIO()  # it grows in place and hands its bytes over, whereas `join` needs the memory twice
            for pieces in logs:
                self._read(pieces, joined)
            joined.write(ends[node] or b"")
            states[node] = joined.getvalue()
        return states, self._known_damage(manifest)

    def _read(self, pieces: Pieces, into: BytesIO | None) -> None:
        seen = _Seen()
        for number, stored in enumerate(self._fetch(pieces.log, pieces.count)):
            piece = memoryview(stored or b"")[_CRC_BYTES:]
            if stored is None or stored[:_CRC_BYTES] != _crc(pieces.log, number, piece):
                seen.damage = "is missing" if stored is None else "does not match its checksum"
                break
            seen.digests.append(chained(seen.digests[-1], piece))
            if into is not None:
                into.write(piece)
        self._seen[pieces.log] = seen

    def _known_damage(self, manifest: Manifest) -> tuple[str, ...]:
        problems = []
        for node, logs in logs_in(manifest).items():
            for pieces in logs:
                seen, what = self._seen.get(pieces.log, _Seen()), f"of the state of node {node!r} (log {pieces.log})"
                intact = len(seen.digests) - 1
                if pieces.count > intact and seen.damage:
                    problems.append(f"piece {intact} {what} {seen.damage}")
                elif pieces.count <= intact and seen.digests[pieces.count] != pieces.sha256:
                    problems.append(f"pieces 0 to {pieces.count - 1} {what} do not match their sha256")
        return tuple(problems)
