"""Estimate the backlog of a source that follows text files: its unread bytes, divided by the bytes of an item.

An `Entry` is a file as a listing of the disk showed it. A `Track` is the follower's record of one file: its last entry,
and in `text` how far it has been parsed. `text` is None for a file that is not to be read.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.follow.followed_files import Entry, Track

_DEFAULT_BYTES_PER_ITEM = 100
"""A guess, until an item has been read."""
_COMPRESSION_RATIO = 8
"""About how many bytes of text a compressed byte holds."""


def unread_items(tracks: Sequence[Track], listed: Iterable[Entry]) -> float:
    """Estimate how many items have not been parsed yet. `listed` is a fresh listing, or empty if none was needed."""
    entry_by_inode = {entry.inode: entry for entry in listed}
    # `pop` leaves only the files that have no track yet. A track that is not in the listing keeps its last entry.
    unread = sum(_unread_bytes(track, entry_by_inode.pop(track.entry.inode, track.entry)) for track in tracks)
    unread += sum(map(_text_bytes, entry_by_inode.values()))
    if not unread:
        return 0.0
    texts = [track.text for track in tracks if track.text is not None]
    items = sum(text.items_so_far for text in texts)
    bytes_per_item = sum(text.parsed_bytes for text in texts) / items if items else 0
    return unread / (bytes_per_item or _DEFAULT_BYTES_PER_ITEM)


def _unread_bytes(track: Track, entry: Entry) -> int:
    """Return how many bytes of a tracked file are still to be parsed. `entry` is that file in the fresh listing."""
    if track.text is None:
        return 0
    if entry.modified < track.entry.modified:  # the track was updated after the listing
        entry = track.entry
    if entry.size < track.entry.size:  # it was truncated; a copy of the old content has its own entry
        return entry.size
    if track.is_read:  # up to its last entry; so an unfinished last line does not count as backlog
        return entry.size - track.entry.size
    return max(1, _text_bytes(entry) - track.text.parsed_bytes)  # some is left, even if the guessed size is too low


def _text_bytes(entry: Entry) -> int:
    """Return the size of a file; for a compressed one, a guess of its unpacked size."""
    return entry.size * _COMPRESSION_RATIO if entry.has_compressed_name else entry.size
