"""FileSet: lists, filters and assigns the files of a source, whatever their format and place."""

from __future__ import annotations

import glob
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from threading import Event
from typing import Any, NamedTuple

from streamweave_lab.connector_base.checks import check_file, check_folder
from streamweave_lab.connector_base.splits.in_splits import InSplits, part_of
from streamweave_lab.connectors.files.follow.rotated_names import log_of, name_before_rotation, uncompressed_name
from streamweave_lab.connectors.files.left_out import PASSING, Notices, described
from streamweave_lab.connectors.files.not_data import FolderRule, LeftOut, reason_by_name
from streamweave_lab.connectors.files.partitions import PartitionTypes, as_text, texts_of_folders
from streamweave_lab.connectors.files.places import is_pipe
from streamweave_lab.connectors.files.subfolders import Found, walk
from streamweave_lab.connectors.files.urls import Url, warn_nobody
from streamweave_lab.errors import GraphError

MOST_FILES = 10_000
"""How many files one source reads. A checkpoint has the names of all of them."""

Paths = str | os.PathLike[str] | Sequence[str | os.PathLike[str]]
"""A file, folder, pattern or URL, or a list of them."""
Warn = Callable[[str, str], None]


class File(NamedTuple):
    """One file of a source."""

    name: str
    """Checkpoints know it by this: its path inside the folder, or as a list has it."""
    place: Path | Url
    folders: str = ""
    """The part of its path whose folders may stand for columns."""


class Listing(NamedTuple):
    """The files of a source at one moment."""

    files: dict[str, File]
    """By name, in the order in which a source without event times reads them."""
    left_out: dict[LeftOut, list[str]]
    empty: list[Path | Url]
    """The folders and patterns that have no file."""

    def leave_out(self, name: str, why: LeftOut) -> None:
        """Note a file that is not read, unless nobody would take it for data."""
        if why is not LeftOut.BOOKKEEPING:
            self.left_out.setdefault(why, []).append(as_text(name))


@dataclass(frozen=True)
class FileSet:
    """The files that the places of a source mean."""

    node: InSplits[Any]
    places: tuple[Path | Url, ...]
    is_list: bool = False
    base: Path = Path()
    """A relative path begins here."""
    rule: FolderRule = field(default_factory=FolderRule)
    partitions: bool | None = None
    file_column: str | None = None
    part: tuple[int, int] | None = None
    """Which part of the files is this source's, and how many parts there are."""
    follow: bool = False
    keeps_logs_together: bool = False
    notices: Notices | None = None
    """Set in a run."""
    types: PartitionTypes | None = None
    """None if the columns of folders are text."""

    def __str__(self) -> str:
        first = self.places[0]
        shown = str(first if isinstance(first, Url) else (self.base / first).absolute())
        return f"{shown} and {len(self.places) - 1:,} more" if self.places[1:] else shown

    @property
    def means_several(self) -> bool:
        """Whether this is a folder, a pattern or a list."""
        return self.is_list or self._is_several(self.places[0])

    @property
    def is_local(self) -> bool:
        """Whether `find` needs no network."""
        return not any(isinstance(place, Url) for place in self.places)

    @property
    def is_pipe(self) -> bool:
        """Whether this is standard input or a named pipe."""
        return not self.is_list and isinstance(place := self.places[0], Path) and is_pipe(self.base / place)

    def is_mine(self, name: str) -> bool:
        """Return whether this part of the source reads a file. That stays the same when files are added."""
        return self.part is None or self.reader_of(name, self.part[1]) == self.part[0]

    def reader_of(self, name: str, parts: int) -> int:
        """Return which of so many parts reads a file."""
        return part_of(Path(log_of(name) if self.keeps_logs_together else name).as_posix(), parts)

    def may_mean(self, name: str) -> bool:
        """Return False for a file that is not data. A checkpoint of an earlier version may name such files."""
        patterns = (str(place).replace(os.sep, "/") for place in self.places)
        if reason_by_name(name) and all(reason_by_name(name, pattern) for pattern in patterns):
            return False
        is_folder = not self.is_list and not glob.has_magic(str(self.places[0]))
        return not (is_folder and self.rule.reason(name) is LeftOut.BACKUP and self.means_several)

    def find(self, stop: Event | None = None, warn: Warn = warn_nobody) -> Listing:
        """Return the files of all parts. `stop` and `warn` are for the waits of a URL.

        Raises: OSError; ValueError for a Delta table; GraphError for too many files.
        """
        listing = Listing({}, {}, [])
        for place in self.places:
            if not (files := [*self._files_of(place, listing, stop, warn)]):
                listing.empty.append(place)
            for file in files:
                listing.files.setdefault(file.name, file)  # two patterns of a list may mean the same file
        self.check_count(len(listing.files))
        if self.types is not None:
            self.types.learn(map(self._folders_of, listing.files.values()))
        return listing

    def check(self) -> None:
        """Raise OSError if a local file is missing, or the folder of a followed pattern."""
        for place in self.places:
            if isinstance(place, Url) or (self.is_pipe and place != Path(os.devnull)):
                continue
            if not self._is_several(place):
                check_file(self.node, self.base / place)
            elif self.follow:
                check_folder(self.node, self._divided(place)[0] / "*")

    def check_count(self, number: int) -> None:
        """Raise GraphError if so many files are too many."""
        if number > MOST_FILES:
            remedy = "move away files that have been read" if self.follow else "join small files"
            raise GraphError(f"{self.node!r}: {self} means {number:,} files, and the limit is {MOST_FILES:,}; {remedy}")

    def check_found(self, listing: Listing) -> None:
        """Raise FileNotFoundError if a folder or pattern has no file."""
        for place in listing.empty:
            folder = self.base / place if isinstance(place, Path) and (self.base / place).is_dir() else None
            left_out = f", except {described(listing.left_out)}" if listing.left_out else ""
            remedy = "; to wait for files, give follow=True" if isinstance(place, Path) else ""
            if listing.left_out.keys() - PASSING:
                remedy = "; to read those, give a pattern that spells out their suffix"
            shown = place if isinstance(place, Url) else (self.base / place).absolute()
            raise FileNotFoundError(
                f"{self.node!r}: no file {'is in' if folder else 'matches'} {shown}{left_out}{remedy}"
            )

    def columns_of(self, file: File) -> dict[str, Any]:
        """Return the columns that the rows of a file get: those of folders such as `year=2024`, and its name."""
        texts = texts_of_folders(self._folders_of(file))
        columns = texts if self.types is None else self.types.values(texts)
        return columns if self.file_column is None else columns | {self.file_column: as_text(file.name)}

    def _folders_of(self, file: File) -> str:
        if self.partitions is None:
            return file.folders
        return str(file.place) if self.partitions else ""

    def tell_of_removed(self, names: Sequence[str]) -> None:
        """Report files that are gone although they were not read to their ends."""
        if names := [name for name in names if self.may_mean(name)]:
            more = f" and {len(names) - 1} more" if names[1:] else ""
            text = f"files were removed before they were read to their ends: {self._shown(names[0])}{more}"
            self.node.tell("source.file_removed", f"{text}; the run continues with the others", "warning")

    def tell_of_renamed(self, begun: Collection[str], new: Iterable[str], there: Collection[str]) -> None:
        """Warn if a new file has the name that a rotation, or a move into a subfolder, gives to one that was begun."""
        for name in new:
            earlier = [name_before_rotation(name), uncompressed_name(name)]
            if (in_parent := name.rpartition("/")[2]) not in there:
                earlier.append(in_parent)
            if before := next((each for each in earlier if each in begun), None):
                text = f"{self._shown(name)} is new and is read in full; if it was {before}, those rows come twice"
                self.node.tell("source.file_renamed", f"{text}; move rotated files away before a resume", "warning")
                return

    def tell_of_listing(self, listing: Listing) -> None:
        """Name once what is left out, and what seems to be there twice. The first part speaks for all."""
        if self.notices is None or (self.part is not None and self.part[0] != 0):
            return
        lasting = {why: names for why, names in listing.left_out.items() if not (self.follow and why in PASSING)}
        self.notices.tell_of_left_out(self, lasting)
        if not self.is_list and not self.follow:
            self.notices.tell_of_copies(self, listing.files)

    # --- For a source that follows local files ---

    @property
    def root(self) -> Path:
        """The folder that has all local files."""
        roots = [self._divided(place)[0].absolute() for place in self.places if isinstance(place, Path)]
        return Path(os.path.commonpath(roots))

    def names_from_root(self) -> Iterator[str]:
        """Yield the paths from `root` of all parts, as they are found. Some may be folders."""
        top, listing = self.root, Listing({}, {}, [])
        for place in self.places:
            if isinstance(place, Path):
                root, pattern = self._divided(place)
                before = "".join(f"{part}/" for part in root.absolute().relative_to(top).parts)
                names = self._names(root, pattern) if self._is_several(place) else [(pattern, None)]
                for name, why in names:
                    if why is None:
                        yield before + name
                    else:
                        listing.leave_out(before + name, why)
        self.tell_of_listing(listing)

    def followed(self, root: Path, name: str) -> File:
        """Return the file that has this path from `root`."""
        is_folder = "=" in name and all(isinstance(each, Path) and (self.base / each).is_dir() for each in self.places)
        file = File(name, root / name, name if is_folder else "")
        if self.types is not None and self.types.has_new_column(self._folders_of(file)):
            others = (File(each, root / each, each if is_folder else "") for each in self.names_from_root())
            self.types.learn(map(self._folders_of, [file, *others]))
        return file

    # --- Finding them ---

    def _is_several(self, place: Path | Url) -> bool:
        """Return whether a place is a folder or a pattern. A file whose own name has a `*` is a file."""
        if isinstance(place, Url):
            return place.means_several
        path = self.base / place
        return path.is_dir() or (glob.has_magic(str(place)) and not path.exists())

    def _divided(self, place: Path) -> tuple[Path, str]:
        """Return the folder that has all files of a place, and the pattern inside it; "" for the whole folder."""
        root, parts = self.base, list(place.parts)
        if not self._is_several(place):
            return (root / place).parent, place.name
        while parts and (not glob.has_magic(parts[0]) or (root / parts[0]).is_dir()):  # a folder may be "data [old]"
            root /= parts.pop(0)
        return root, "/".join(parts)

    def _names(self, root: Path, pattern: str) -> Iterator[Found]:
        if not pattern:
            return walk(root, self.rule)
        found = glob.iglob(pattern, root_dir=root, recursive=True)  # noqa: PTH207 - skips hidden files
        names = (name.replace(os.sep, "/") for name in found)
        return ((name, reason_by_name(name, pattern)) for name in names)

    def _files_of(self, place: Path | Url, listing: Listing, stop: Event | None, warn: Warn) -> Iterator[File]:
        if not self._is_several(place):
            name = (place.as_posix() if isinstance(place, Path) else str(place)) if self.is_list else place.name
            yield File(name, place if isinstance(place, Url) else self.base / place)
            return
        found: list[tuple[str, LeftOut | None, Path | Url]]
        if isinstance(place, Url):
            before, pattern = "", "" if str(place).partition("::")[0].endswith("/") else str(place)
            reason = partial(reason_by_name, pattern=pattern) if pattern else self.rule.reason
            found = [(url.name, reason(url.name), url) for url in place.find(deep=True, stop=stop, warn=warn)]
        else:
            root, pattern = self._divided(place)
            folder = Path(*place.parts[: len(place.parts) - len(Path(pattern).parts)])
            before = f"{folder.as_posix()}/".removeprefix("./") if self.is_list else ""
            names = sorted(set(self._names(root, pattern)), key=lambda each: each[0].split("/"))
            found = [(name, why, root / name) for name, why in names if why or (root / name).is_file()]
        for inside, why, file in found:
            if inside.startswith("_delta_log/") and not pattern and self.rule.is_columnar:
                raise ValueError(f"{place} is a Delta table, whose files also hold deleted rows; export it to Parquet")
            name = before + inside if isinstance(file, Path) or not self.is_list else str(file)
            if why is None:
                yield File(name, file, inside if self.rule.is_columnar or not pattern else "")
            else:
                listing.leave_out(name, why)

    def _shown(self, name: str) -> str:
        if self.is_list:
            return name
        place = self.places[0]
        return f"{str(place).rpartition('/')[0] if isinstance(place, Url) else self._divided(place)[0]}/{name}"
