"""FileSet: turns the `path` argument of a file source into a list of files, whatever their format.

A *place* is one entry of that argument: a file, a folder or a glob pattern, either local (a Path) or remote (a Url).
Files that are not data, such as backups, are left out and reported. A source that runs on several shards (copies of
the graph) is divided into *parts*, and a hash of each file's name decides which part reads it.

A *folder column* comes from a folder such as `year=2024`, which gives the rows of its files the column `year`. The
option `partitions` is about these columns, and has nothing to do with parts.

The source's reader calls `find` for a complete listing. The reader that follows local text files lists them many times
a second, and uses the cheaper `names_from_root` instead.
"""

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
from streamweave_lab.connectors.files.lake_folders import local_table_around
from streamweave_lab.connectors.files.left_out import TRANSIENT, Notices, describe_left_out
from streamweave_lab.connectors.files.not_data import FolderRule, LeftOut, reason_by_name
from streamweave_lab.connectors.files.partitions import PartitionTypes, as_text, texts_of_folders
from streamweave_lab.connectors.files.places import is_pipe
from streamweave_lab.connectors.files.subfolders import Found, walk
from streamweave_lab.connectors.files.urls import Url, warn_nobody
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Bound

MAX_FILES = 10_000
"""How many files one source reads. A checkpoint has the names of all of them."""

Paths = str | os.PathLike[str] | Sequence[str | os.PathLike[str]]
"""A file, folder, pattern or URL, or a list of them."""
Warn = Callable[[str, str], None]
"""Reports a warning, given the name of its event and its message."""


class File(NamedTuple):
    """One file of a source."""

    name: str
    """Identifies it in checkpoints: its path inside the folder, or its path as the user's list spells it."""
    place: Path | Url
    folders: str = ""
    """The end of its path that by default is searched for folder columns; "" if it gets none."""


class Listing(NamedTuple):
    """The files of a source at one moment."""

    files: dict[str, File]
    """By name, in the order in which a source without event times reads them."""
    left_out: dict[LeftOut, list[str]]
    """The names of the files that are not read, by reason."""
    empty: list[Path | Url]
    """The folders and patterns that have no file."""

    def leave_out(self, name: str, why: LeftOut) -> None:
        """Note a file that is not read. Bookkeeping files, such as hidden ones, are not worth a report."""
        if why is not LeftOut.BOOKKEEPING:
            self.left_out.setdefault(why, []).append(as_text(name))


@dataclass(frozen=True)
class FileSet:
    """The places of one source, and the options that decide which files they stand for."""

    node: InSplits[Any]
    """The source, which reports events and is named in errors."""
    places: tuple[Path | Url, ...]
    is_list: bool = False
    """Whether the user gave a list of paths, even a list of one."""
    base: Path = Path()
    """A relative path begins here."""
    rule: FolderRule = field(default_factory=FolderRule)
    """Decides which files of a whole folder are left out. In a pattern, only `reason_by_name` decides that."""
    partitions: bool | None = None
    """Which folders add columns: with True all in the path, with False none, with None those in `File.folders`."""
    file_column: str | None = None
    """The name of a column that gets the file's name; None for no such column."""
    part: tuple[int, int] | None = None
    """The index of this part, and the number of parts; None if the source is not divided."""
    follow: bool = False
    """Whether the source keeps waiting for new data, instead of ending after the present files."""
    keeps_logs_together: bool = False
    """Whether a log and its rotated files (app.log, app.log.1) go to the same part."""
    notices: Notices | None = None
    """Reports the files that are left out; None outside a run."""
    types: PartitionTypes | None = None
    """Converts the values of folder columns; None if they stay text."""
    _outside_tables: dict[Path | Url, set[str]] = field(default_factory=dict, init=False, compare=False)
    """For each place, the files that were found to lie in no lake table. A followed folder is listed every second."""

    def __str__(self) -> str:
        first = self.places[0]
        shown = str(first if isinstance(first, Url) else (self.base / first).absolute())
        return f"{shown} and {len(self.places) - 1:,} more" if len(self.places) > 1 else shown

    @property
    def is_multi_file(self) -> bool:
        """Whether this is a folder, a pattern or a list."""
        return self.is_list or self._is_folder_or_pattern(self.places[0])

    @property
    def is_local(self) -> bool:
        """Whether `find` needs no network."""
        return not any(isinstance(place, Url) for place in self.places)

    @property
    def is_pipe(self) -> bool:
        """Whether this is standard input or a named pipe."""
        place = self.places[0]
        return not self.is_list and isinstance(place, Path) and is_pipe(self.base / place)

    def is_mine(self, name: str) -> bool:
        """Return whether this part of the source reads a file. The answer does not depend on the other files."""
        if self.part is None:
            return True
        index, parts = self.part
        return self.part_for(name, parts) == index

    def part_for(self, name: str, parts: int) -> int:
        """Return the index of the part that reads a file, if the source is divided into `parts` parts."""
        return part_of(Path(log_of(name) if self.keeps_logs_together else name).as_posix(), parts)

    def could_include(self, name: str) -> bool:
        """Return whether a listing could include this name; False for a backup or another file that is not data.

        A checkpoint of an earlier release may name such files.
        """
        patterns = (str(place).replace(os.sep, "/") for place in self.places)
        # A name such as "a.bak" is left out, unless a pattern such as "*.bak" asks for it.
        if reason_by_name(name) and all(reason_by_name(name, pattern) for pattern in patterns):
            return False
        is_folder_or_file = not self.is_list and not glob.has_magic(str(self.places[0]))
        is_backup_in_folder = is_folder_or_file and self.rule.reason(name) is LeftOut.BACKUP and self.is_multi_file
        return not is_backup_in_folder

    def find(self, stop: Event | None = None, warn: Warn = warn_nobody) -> Listing:
        """List the files of all parts. For a URL, `stop` ends a wait for the network, and `warn` reports retries.

        Raises: OSError; ValueError for files of a Delta or Iceberg table; GraphError for too many files.
        """
        listing = Listing({}, {}, [])
        for place in self.places:
            files = list(self._files_of(place, listing, stop, warn))
            if not files:
                listing.empty.append(place)
            for file in files:
                listing.files.setdefault(file.name, file)  # two patterns of a list may mean the same file
        self.check_count(len(listing.files))
        if self.types is not None:
            self.types.learn(map(self._partition_path, listing.files.values()))
        return listing

    def check(self) -> None:
        """Raise OSError if a local file is missing, or the folder of a followed pattern."""
        for place in self.places:
            if isinstance(place, Url) or (self.is_pipe and place != Path(os.devnull)):
                continue
            if not self._is_folder_or_pattern(place):
                check_file(self.node, self.base / place)
            elif self.follow:
                check_folder(self.node, self._folder_and_pattern(place)[0] / "*")  # it checks the path's parent

    def check_count(self, number: int) -> Bound:
        """Return how near `number` files are to the most that a source may read. Raises: GraphError above that."""
        remedy = "move away files that have been read" if self.follow else "join small files"
        if number > MAX_FILES:
            raise GraphError(f"{self.node!r}: {self} means {number:,} files, and the limit is {MAX_FILES:,}; {remedy}")
        return Bound(number, MAX_FILES, "file", remedy, "files")

    def check_found(self, listing: Listing) -> None:
        """Raise FileNotFoundError if a folder or pattern has no file."""
        for place in listing.empty:
            is_folder = isinstance(place, Path) and (self.base / place).is_dir()
            left_out = f", except {describe_left_out(listing.left_out)}" if listing.left_out else ""
            remedy = "; to wait for files, give follow=True" if isinstance(place, Path) else ""
            if listing.left_out.keys() - TRANSIENT:  # some are neither lock files nor unfinished ones
                remedy = "; to read those, give a pattern that spells out their suffix"
            shown = place if isinstance(place, Url) else (self.base / place).absolute()
            raise FileNotFoundError(
                f"{self.node!r}: no file {'is in' if is_folder else 'matches'} {shown}{left_out}{remedy}"
            )

    def columns_of(self, file: File) -> dict[str, Any]:
        """Return the columns that the rows of a file get: those of folders such as `year=2024`, and its name."""
        texts = texts_of_folders(self._partition_path(file))
        columns = texts if self.types is None else self.types.values(texts)
        return columns if self.file_column is None else columns | {self.file_column: as_text(file.name)}

    def _partition_path(self, file: File) -> str:
        """Return the part of a file's path in which folders such as `year=2024` add columns."""
        if self.partitions is None:
            return file.folders
        return str(file.place) if self.partitions else ""

    def report_removed(self, names: Sequence[str]) -> None:
        """Report files that are gone although they were not read to their ends."""
        if names := [name for name in names if self.could_include(name)]:
            more = f" and {len(names) - 1} more" if len(names) > 1 else ""
            text = f"files were removed before they were read to their ends: {self.display_path(names[0])}{more}"
            self.node.tell("source.file_removed", f"{text}; the run continues with the others", "warning")

    def report_renamed(
        self, started_names: Collection[str], new_names: Iterable[str], listed_names: Collection[str]
    ) -> None:
        """Warn if a new file seems to be a started one that was rotated, compressed or moved into a subfolder."""
        for name in new_names:
            former_names = [name_before_rotation(name), uncompressed_name(name)]
            if (in_parent := name.rpartition("/")[2]) not in listed_names:
                former_names.append(in_parent)
            former_name = next((each for each in former_names if each in started_names), None)
            if former_name:
                path = self.display_path(name)
                text = f"{path} is new and is read in full; if it was {former_name}, those rows come twice"
                self.node.tell("source.file_renamed", f"{text}; move rotated files away before a resume", "warning")
                return

    def report_listing(self, listing: Listing) -> None:
        """Report the files that are left out or look like copies. Only the first part does, to avoid repeats."""
        if self.notices is None or (self.part is not None and self.part[0] != 0):
            return
        left_out = listing.left_out
        if self.follow:  # lock files and unfinished ones come and go in a followed folder
            left_out = {why: names for why, names in left_out.items() if why not in TRANSIENT}
        self.notices.report_left_out(self, left_out)
        if not self.is_list and not self.follow:
            self.notices.report_copies(self, listing.files)

    # --- For a source that follows local files ---

    @property
    def root(self) -> Path:
        """The folder that has all local files."""
        roots = [self._folder_and_pattern(place)[0].absolute() for place in self.places if isinstance(place, Path)]
        return Path(os.path.commonpath(roots))

    def names_from_root(self) -> Iterator[str]:
        """Yield the files of all parts as they are found, as paths relative to `root`. Some may be folders."""
        common_root, listing = self.root, Listing({}, {}, [])
        for place in self.places:
            if isinstance(place, Path):
                root, pattern = self._folder_and_pattern(place)
                prefix = "".join(f"{part}/" for part in root.absolute().relative_to(common_root).parts)
                names = self._matching_names(root, pattern) if self._is_folder_or_pattern(place) else [(pattern, None)]
                for name, why in names:
                    if why is None:
                        yield prefix + name
                    else:
                        listing.leave_out(prefix + name, why)
        self.report_listing(listing)

    def followed_file(self, root: Path, name: str) -> File:
        """Return the File for `name`, a path relative to `root`, and learn the types of its new folder columns."""
        adds_columns = "=" in name and all(
            isinstance(each, Path) and (self.base / each).is_dir() for each in self.places
        )
        file = File(name, root / name, name if adds_columns else "")
        if self.types is not None and self.types.has_new_column(self._partition_path(file)):
            others = (File(each, root / each, each if adds_columns else "") for each in self.names_from_root())
            self.types.learn(map(self._partition_path, [file, *others]))
        return file

    # --- Finding them ---

    def _is_folder_or_pattern(self, place: Path | Url) -> bool:
        """Return whether a place is a folder or a pattern. A file whose own name has a `*` is a file."""
        if isinstance(place, Url):
            return place.is_multi_file
        path = self.base / place
        return path.is_dir() or (glob.has_magic(str(place)) and not path.exists())

    def _folder_and_pattern(self, place: Path) -> tuple[Path, str]:
        """Split a place into the folder that has all its files, and the pattern inside it ("" for everything)."""
        root, parts = self.base, list(place.parts)
        if not self._is_folder_or_pattern(place):
            return (root / place).parent, place.name
        while parts and (not glob.has_magic(parts[0]) or (root / parts[0]).is_dir()):  # a folder may be "data [old]"
            root /= parts.pop(0)
        return root, "/".join(parts)

    def _matching_names(self, root: Path, pattern: str) -> Iterator[Found]:
        """Yield each path in `root` that matches, with the reason why it is left out, or None."""
        if not pattern:
            return walk(root, self.rule)
        found = glob.iglob(pattern, root_dir=root, recursive=True)  # noqa: PTH207 - Path.glob finds hidden files
        names = (name.replace(os.sep, "/") for name in found)
        return ((name, reason_by_name(name, pattern)) for name in names)

    def _files_of(self, place: Path | Url, listing: Listing, stop: Event | None, warn: Warn) -> Iterator[File]:
        """Yield the files of one place, and note in `listing` those that are left out."""
        if not self._is_folder_or_pattern(place):
            yield self._single_file(place)
            return
        candidates: list[tuple[str, LeftOut | None, Path | Url]]  # the path inside the folder, the reason, the place
        prefix = ""  # in a list, a name includes its folder, because two folders may have files of the same name
        if isinstance(place, Url):
            is_folder = str(place).partition("::")[0].endswith("/")  # "::" chains URLs, as in zip://a/::s3://b.zip
            pattern = "" if is_folder else str(place)
            reason = partial(reason_by_name, pattern=pattern) if pattern else self.rule.reason
            candidates = [(url.name, reason(url.name), url) for url in place.find(deep=True, stop=stop, warn=warn)]
        else:
            root, pattern = self._folder_and_pattern(place)
            if self.is_list:
                folder_depth = len(place.parts) - len(Path(pattern).parts)
                folder = Path(*place.parts[:folder_depth])  # as the user has spelled it
                prefix = f"{folder.as_posix()}/".removeprefix("./")
            names = sorted(set(self._matching_names(root, pattern)), key=lambda each: each[0].split("/"))
            candidates = [(name, why, root / name) for name, why in names if why or (root / name).is_file()]
        self._refuse_tables(place, {name: file for name, why, file in candidates if why is None}, stop, warn)
        for inner_path, why, file in candidates:
            name = str(file) if self.is_list and isinstance(file, Url) else prefix + inner_path
            if why is None:
                # Files in a whole folder get folder columns. Parquet and Arrow files get them under a pattern too.
                adds_columns = self.rule.is_columnar or not pattern
                yield File(name, file, inner_path if adds_columns else "")
            else:
                listing.leave_out(name, why)

    def _refuse_tables(self, place: Path | Url, files: dict[str, Path | Url], stop: Event | None, warn: Warn) -> None:
        """Raise ValueError if a folder or pattern has found data files of a Delta or Iceberg table."""
        reads_parquet = "Parquet" in self.rule.class_names  # some engines give their files no suffix
        names = {name for name in files if reads_parquet or name.endswith(".parquet")}
        new_files = (files[name] for name in sorted(names.difference(self._outside_tables.get(place, ()))))
        data_files = [file for file in new_files if "_delta_log" not in str(file)]  # the log itself may be read
        if isinstance(place, Url):
            table = place.table_around([file for file in data_files if isinstance(file, Url)], stop, warn)
        else:
            table = local_table_around(*dict.fromkeys(file.parent for file in data_files if isinstance(file, Path)))
        if table is not None:
            raise ValueError(table.refusal_to_read(place, self.node.name))
        self._outside_tables[place] = names

    def _single_file(self, place: Path | Url) -> File:
        if isinstance(place, Url):
            return File(str(place) if self.is_list else place.name, place)
        return File(place.as_posix() if self.is_list else place.name, self.base / place)

    def display_path(self, name: str) -> str:
        """Return the full path of a file, for a message."""
        if self.is_list:
            return name
        place = self.places[0]
        folder = str(place).rpartition("/")[0] if isinstance(place, Url) else self._folder_and_pattern(place)[0]
        return f"{folder}/{name}"
