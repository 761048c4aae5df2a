"""The pages of one graph on a shelf, as its one writer sees them: add to them, and keep them within their limit."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from streamweave_lab.recording.entries import EVENT, VERSION, Entry, Page, last_pulse, packed, pages_in, unpacked
from streamweave_lab.recording.starts import starts_in
from streamweave_lab.state.lease import file_name_for
from streamweave_lab.state.record_storage import Shelf
from streamweave_lab.status.run_end import RunEnd

MOST_RUNS = 200
FIRST_OF_LOOP, LAST_OF_LOOP = 3, 20
"""Of many runs in a row that end badly, only so many of the first and of the last are kept."""
_PAGES = 80
"""About so many full pages make the limit."""
_LARGEST_PAGE = 1_000_000
_LAST_LEVEL = 12
"""A page that has been thinned so often is deleted instead."""


class Book:
    """The record of a graph, opened for a new run. Opening changes nothing. All methods raise what the shelf raises."""

    def __init__(self, shelf: Shelf, graph: str, limit: int) -> None:
        self._shelf, self._graph, self._limit = shelf, graph, limit
        self._page_bytes = min(limit // _PAGES, _LARGEST_PAGE)
        self._sizes = pages_in(shelf.sizes(), graph)
        last = max((page.run for page in self._sizes), default=0)
        self.previous = self._end_of(last)
        """How the run before ended; None if there was none, or its record cannot be read."""
        self._open = Page(file_name_for(graph), last + 1, 1)
        self.run = self._open.run

    def add(self, entries: Sequence[Entry]) -> None:
        """Add entries of the new run."""
        data, page = packed(entries), self._open
        if page in self._sizes and self._sizes[page] + len(data) > self._page_bytes:
            page = self._open = page._replace(number=page.number + 1)
        self._shelf.append(page.name, data)
        self._sizes[page] = self._sizes.get(page, 0) + len(data)

    def is_still_open(self) -> bool:
        """Return whether the last page of the new run is as it has left it, so that no other run has its number."""
        return self._open in self._sizes and self._shelf.sizes().get(self._open.name) == self._sizes[self._open]

    def forget_runs(self, bad_before: int) -> None:
        """Delete the middle of a crash loop of `bad_before` runs, and the oldest runs if there are too many."""
        middle = range(self.run - bad_before + FIRST_OF_LOOP, self.run - LAST_OF_LOOP)
        kept = sorted({page.run for page in self._sizes if page.run not in middle})[-MOST_RUNS:]
        for page in [page for page in self._sizes if page.run not in kept]:
            self._delete(page)

    def forget_starts(self) -> None:
        """Delete the notes about the starts before this run, and about its own."""
        for page in starts_in(self._shelf, self._graph):
            self._shelf.delete(page)

    def make_room(self) -> None:
        """Thin old pages until one more would fit.

        The level with the most bytes gives way, so each level has about the same room and covers twice the time.
        """
        while sum(self._sizes.values()) > self._limit - 2 * self._page_bytes:
            closed = sorted(page for page in self._sizes if page != self._open)
            if not closed:
                return
            by_level: Counter[int] = Counter()
            for page in closed:
                by_level[page.level] += self._sizes[page]
            level = by_level.most_common(1)[0][0]
            index, oldest = next((i, page) for i, page in enumerate(closed) if page.level == level)
            if level >= _LAST_LEVEL or oldest.version != VERSION:
                self._delete(oldest)
            else:
                self._thin([p for p in closed[index : index + 2] if (p.run, p.level) == (oldest.run, level)])

    def _thin(self, pages: Sequence[Page]) -> None:
        """Replace one or two pages with one that has half of their entries. A crash meanwhile leaves some twice."""
        data = packed(halved([entry for page in pages for entry in self._entries(page)], self._page_bytes))
        thinner = pages[0]._replace(level=pages[0].level + 1)
        if data:
            self._shelf.append(thinner.name, data)
            self._sizes[thinner] = self._sizes.get(thinner, 0) + len(data)
        for page in pages:
            self._delete(page)

    def _delete(self, page: Page) -> None:
        self._shelf.delete(page.name)
        del self._sizes[page]

    def _entries(self, page: Page) -> list[Entry]:
        return unpacked(self._shelf.read(page.name) or b"")[0]

    def _end_of(self, run: int) -> RunEnd | None:
        for page in reversed(self._sizes):
            if page.run == run and page.version == VERSION and (end := last_pulse(self._entries(page))):
                return replace(end, how="killed") if end.how == "running" else end  # the new run has its lease
        return None


def halved(entries: Sequence[Entry], page_bytes: int) -> list[Entry]:
    """Return every second entry of each kind, and always the last. Events stay, unless they fill half of a page."""
    dropped: set[int] = set()
    for kind in {entry.kind for entry in entries}:
        indices = [i for i, entry in enumerate(entries) if entry.kind == kind]
        if kind != EVENT:
            dropped.update(indices[-2::-2])
        elif sum(len(entries[i].content) for i in indices) > page_bytes // 2:
            quarter = len(indices) // 4  # the first and the last events tell most
            dropped.update(indices[max(1, quarter) : len(indices) - max(2, quarter)])
    return [entry for i, entry in enumerate(entries) if i not in dropped]
