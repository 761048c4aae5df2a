"""Estimate how many items of followed files have not been read, from their sizes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.follow.followed_files import Entry, Track

_BYTES_IN_AN_ITEM = 100
"""A guess, until an item has been read."""
_UNPACKS_TO = 8
"""About how many bytes of text a compressed byte holds."""
_COMPRESSED = (".gz", ".bz2", ".xz", ".zst", ".zip")


def unread_items(tracks: Sequence[Track], listed: Iterable[Entry]) -> float:
    """Return about how many items are not in the splits yet. `listed` is a newer listing than the tracks have."""
    newer = {entry.inode: entry for entry in listed}
    unread = sum(_unread_bytes(track, newer.pop(track.entry.inode, track.entry)) for track in tracks)
    unread += sum(map(_text_bytes, newer.values()))
    if not unread:
        return 0.0
    texts = [track.text for track in tracks if track.text is not None]
    items = sum(text.items_so_far for text in texts)
    bytes_in_an_item = sum(text.parsed_bytes for text in texts) / items if items else 0
    return unread / (bytes_in_an_item or _BYTES_IN_AN_ITEM)


def _unread_bytes(track: Track, entry: Entry) -> int:
    if track.text is None:
        return 0
    if entry.modified < track.entry.modified:  # the follower has looked since
        entry = track.entry
    if entry.size < track.entry.size:  # it was truncated, and its copy counts by itself
        return entry.size
    if track.is_read:  # an unfinished last line does not wait for the run
        return entry.size - track.entry.size
    return max(1, _text_bytes(entry) - track.text.parsed_bytes)


def _text_bytes(entry: Entry) -> int:
    return entry.size * _UNPACKS_TO if entry.name.endswith(_COMPRESSED) else entry.size
