"""Lines, JSONLines and CSV: the public sources that read text files.

Their base class finds, unpacks, follows and resumes the files. Each class here checks the options of its format, and
makes a parser for each file in `_new_parser`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime
from decimal import Decimal
from types import GenericAlias
from typing import Any, Literal

from typing_extensions import TypeVar

from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.formats.column_types import Spelling
from streamweave_lab.connectors.formats.columns import bare
from streamweave_lab.connectors.formats.csv.parser import CSVOptions, CSVParser
from streamweave_lab.connectors.formats.csv.plain_cells import types_problem
from streamweave_lab.connectors.formats.encodings import GuessingParser
from streamweave_lab.connectors.formats.guessing import clear_value, given_types_problem, values_for_rules
from streamweave_lab.connectors.formats.headers import HeaderOptions
from streamweave_lab.connectors.formats.json_dates import expects_dates
from streamweave_lab.connectors.formats.json_lines_parser import JSONLinesParser
from streamweave_lab.connectors.formats.json_texts import GivesJSON
from streamweave_lab.connectors.formats.record_types import check_types, field_names, fields_of, with_added
from streamweave_lab.connectors.formats.text_parser import TextParser
from streamweave_lab.connectors.formats.typed_rows import has_defaults
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, named_time_of
from streamweave_lab.graph.fields.uses import CellOrigin, FieldUses, GivesTexts, Use
from streamweave_lab.graph.on_columns import GivesColumns, WantedColumns
from streamweave_lab.helpers.durations import Duration

Value = TypeVar("Value", default=Any)
Row = TypeVar("Row", default=dict[str, Any])


class Lines(FileSource[str]):
    """Reads the lines of text files, without their ends.

    - `path` is a file, a folder with its subfolders, a pattern such as "logs/*.txt", a list of paths, a URL, a named
      pipe, or "-" for standard input. The files are read in the order of their names or of the list, or merged by
      `time`; each of several workers reads some of them. Compressed files are unpacked.
    - Without `encoding`, the source detects UTF-8, UTF-16, UTF-32 and cp1252, or obeys a web server's charset.
    - `time`, `zone`, `lag` and `ahead` are as for `Replay`.

    With `follow` the source never ends: it also reads later lines and new files, through truncations and rotations.

    - Rotated files are recognised by names such as app.log.1, app.log-20250131 and app.1.log.
    - A file holds event time back until nobody has written it for `idle_after` seconds: by default 60. It is at most 5
      if the file was rotated. The default is 5 too if the file was never seen growing, and a later file has begun.
    - A last line without a line end waits for it, unless its file was rotated, or is in a folder and was never seen
      growing.
    - The event `source.file_rotated` reports a rotation, and `source.lines_lost` that lines may be gone.
      `source.file_removed` names a file that was removed before its end was read, and `source.file_unreadable` one that
      is damaged or not permitted; that is tried again when it changes. `source.line_unfinished` says that a line has
      had no end for a minute, or continues after it was sent.

    `file_column` names a column for the name of the file. Folders such as `month=7` add columns too: with
    `partitions=True` always, with False never, by default if they are inside the folder `path`. With added columns, an
    item is a dict whose "line" has the text.

    - A folder column has whole numbers, floats, booleans, dates or times if all folders have those, and otherwise text;
      `007` and `07` are text. In CSV files, and with a class as `types`, it is converted like any other cell.
    - Its type is chosen when it is first seen. A later folder that does not fit gives text, with a warning.
    - It stays text, with a warning, if a function of the graph has its name and one of its values as text, as in
      `row["month"] == "9"`. A text that the function computes, as in `str(n)`, is not noticed.

    `storage_options` go to fsspec, for a URL. Connection errors and HTTP statuses such as 429 and 503 are tried again
    for 30 seconds, or as long as `{"retry_seconds": 600}` says. HTTP_PROXY, HTTPS_PROXY and NO_PROXY apply, and
    credentials stay with their host. A web page in the place of data, such as a login page, is refused.

    A line that cannot be decoded leaves by the port `error`, as bytes. A line may have 16 MiB.

    **Compression.** gzip, bz2, xz, zip and zstd are detected by content, and `run.explain()` shows what was detected.
    URLs and zstd need the extra `files`.

    **Order.** When files are merged by `time` without `follow`, a row is late only if it is more than `lag` out of
    order within its own file. Each remote file that is being merged keeps a connection open. Rows from different shards
    arrive in any order.

    **Backlog.** A source that follows files estimates its backlog from the unread bytes or records, even while the run
    is paused. `run.explain()` and the alert `StreamweaveLagGrows` report a growing backlog.

    Raises: FileNotFoundError; GraphError for an option that cannot be used with this path.
    """

    def _new_parser(self) -> TextParser[str]:
        return _LinesParser(guess=not self.encoding)


class _LinesParser(GuessingParser[str]):
    wants_data = False  # the lines of a web page may be just what the user wants

    def parse(self, text: str, line: int) -> list[Any]:
        """Split a block of whole lines. With `added` columns, such as the file's name, each line becomes a dict."""
        lines = text.replace("\r\n", "\n")[:-1].split("\n")
        return [with_added({"line": each}, self.added) for each in lines] if self.added else lines


class JSONLines(FileSource[Value], GivesJSON):
    """Reads a file with one JSON value in each line. Blank lines are skipped.

    With `types` (a dataclass, TypedDict, msgspec Struct or pydantic model) each item is of that class. A line that is
    not JSON, or does not fit the class, leaves by the port `error`, as text. Everything else is as for `Lines`, but
    cp1252 is not detected. A file that is one array of objects fails the run, unless it is one line with a line end.

    Dates in the field of `time` and in the fields of `types` are read as by `CSV`, also with `date_format`. In a dict
    they become ISO text. With a mapping such as `types={"at": datetime, "zip": str}`, items are dicts in which these
    fields have these types: str, int, float, bool, datetime, date or time.

    Numbers in quotes, and words such as "n/a", are read as by `CSV`, also with `decimal` and `missing`: in the fields
    that `types` declares as numbers, and in those that the graph calculates with or orders, by name and without a
    cast, if the first objects show numbers there. Whole numbers in quotes stay text where `+` may be meant to join
    them, and so do ordered ones of one width, such as "20240301". In dicts, the words that you give as `missing` become
    None in every field.

    These rules do not apply to nested fields. The field names of `types` must match the keys exactly. Otherwise, items
    are the values that `json.loads` returns. Use `JSONArray` for a file that holds one array.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        types: type[Value] | Mapping[str, type] | Literal["guess"] | None = None,
        decimal: Literal[".", ","] | None = None,
        date_format: str | None = None,
        missing: Collection[str] | None = None,
        encoding: str | None = None,
        follow: bool = False,
        time: Callable[[Value], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        file_column: str | None = None,
        partitions: bool | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(
            name,
            path,
            encoding=encoding,
            follow=follow,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
            file_column=file_column,
            partitions=partitions,
            storage_options=storage_options,
        )
        types = self._take_options(types, Spelling(decimal, missing=missing))
        if types is not list:
            check_types(self, types)
        self._types = types
        # This tells the base class to sample the first files, because the format of one may depend on the others.
        self._samples_first_files = has_defaults(types)
        self._set_date_format(date_format, zone)
        if isinstance(types, type):
            _declare_items(self, types)

    def _new_parser(self) -> TextParser[Value]:
        return JSONLinesParser(self._types, *self._converters(self._types), guess=not self.encoding)


class CSV(FileSource[Row], GivesColumns, GivesTexts):
    """Reads the rows of a CSV file. Each item is a dict by column name, unless `types` is a class.

    The source detects each of these options that is None, and reports its findings in the Status:

    - `delimiter` may have several characters, as "::" has. `quote` and `escape` are single characters, or "" for none.
    - `skip_spaces` drops spaces after a delimiter, but not inside quotes. It is detected if the header has one, or each
      delimiter does.
    - `skip_rows` is the number of lines above the table. `header` says whether the table's first row has names.
    - `columns` names the columns of a file without a header. With `header=True` it replaces the names in the file.
      Otherwise such columns are `column_1`, `column_2` and so on. A repeated name gets a number: `at`, `at_2`.
      A single unnamed column, such as the index that pandas writes, has the key "". If the graph names a column that
      the header has only in another case or with spaces, the rows get the graph's name: "at" for "AT" or "at ".
    - `units_row` and `totals_row` say whether the row below the header and a last row such as "Total,…" are left out.
      They are looked for unless all columns are text, and a warning names them; True leaves the row out without one.
      Units are recognised by a common one such as "kg" or "[°C]" above numbers, in a row without values. Totals are
      recognised by a word such as "Total" in a column of numbers or dates, or before numbers that fit the sums.
      A last row that only may have totals is kept, with the warning `source.row_unclear`.

    With `pad_rows`, a row that has too few fields gets empty ones.

    `types` is a dataclass, TypedDict, msgspec Struct or pydantic model, "guess" for dicts with numbers and dates, or
    "text" for dicts of texts. A mapping such as `{"temp": float}` gives the types of some columns; the others are
    guessed, and their empty cells are None, also among texts. The fields of a class find their columns regardless of
    case, spaces and punctuation. Other columns are left out, and a field without a column gets its default.
    Each type reads these texts:

    - int, float, Decimal: "1234.5", "1,234.5", "1.234,5", "1 234,5". "(3.5)" and "3.5-" are negative.
    - date, datetime, time: ISO 8601, "31.12.2026", "12/31/2026 5:00 PM", "1 Mar 2026", "March 1, 2026", "01-Mar-26".
      Times are cut to microseconds. Dates with dots begin with the day, unless the first rows show otherwise.
      Numbers such as 45352.5 are Excel's serial dates, from 1980 to 2049; so they are for a `time` with a `zone`.
    - bool: "true", "yes", "t", "y", "1" and their opposites.
    - str: the text unchanged. Lists, dicts and nested classes: JSON.
    - A field that allows None or has a default: also an empty cell, "NA", "NULL" and the like. `missing` replaces
      these words.

    A guessed column may have stray texts such as "#DIV/0!": in half of its first cells if the graph calculates with it
    or orders it, and otherwise in one of twenty. A word such as "several" keeps a column text if the graph only passes
    it on, or if a function of yours has that word. Codes such as 12, 13, 14A stay text unless the graph calculates
    with them. A column that begins empty gets the type of its first values, for which the source searches up to 32 MiB
    of local files. If it finds none, each cell is guessed alone, and `data.types_mixed` warns if their types differ.

    `decimal` ("." or ","), `date_format` (as for strptime, or "excel" for serial dates) and `missing` (texts such as
    "NA") describe the values. With one of them, or with `time` given by name, the default of `types` is `{}`. Otherwise
    only the columns that the graph calculates with or orders by name are guessed, and the others stay text.

    Empty rows are skipped. A row that is not valid CSV or does not fit the columns leaves by the port `error`, as text.
    A repeated header is treated like any other row. A line may have 16 MiB, and a table 250,000 columns; setting up
    100,000 columns takes a few seconds. The run fails if the header is unreadable or the layout is ambiguous.
    Everything else is as for `Lines`.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        types: type[Row] | Literal["guess", "text"] | Mapping[str, Any] | None = None,
        columns: Sequence[str] | None = None,
        header: bool | None = None,
        skip_rows: int | None = None,
        delimiter: str | None = None,
        quote: str | None = None,
        escape: str | None = None,
        skip_spaces: bool | None = None,
        pad_rows: bool = False,
        units_row: bool | None = None,
        totals_row: bool | None = None,
        decimal: Literal[".", ","] | None = None,
        date_format: str | None = None,
        missing: Collection[str] | None = None,
        encoding: str | None = None,
        follow: bool = False,
        time: Callable[[Row], float | datetime] | Names | None = None,
        zone: Zone | None = None,
        lag: Duration = 0.0,
        idle_after: Duration | None = None,
        ahead: Duration | None = None,
        file_column: str | None = None,
        partitions: bool | None = None,
        storage_options: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(
            name,
            path,
            encoding=encoding,
            follow=follow,
            time=time,
            zone=zone,
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
            file_column=file_column,
            partitions=partitions,
            storage_options=storage_options,
        )
        given_types: dict[str, Any] | None = None
        spelling = Spelling(decimal=decimal, date_format=date_format, missing=missing)
        self._wants_texts = types == "text"
        self._set_date_format(date_format, zone)
        # From here on, `types` is a class, "guess" or None, and a mapping has moved to `given_types`.
        if isinstance(types, Mapping):
            given_types, types = dict(types), "guess"
        elif types == "text":
            types = None
        elif types is None and (named_time_of(self.time) is not None or spelling != Spelling()):
            given_types, types = {}, "guess"
        check_types(self, types)
        header_options = HeaderOptions(header, columns, skip_rows, field_names(types), pad_rows, units_row, totals_row)
        dialect = {"delimiter": delimiter, "quote": quote, "escape": escape, "skip_spaces": skip_spaces}
        given_dialect = {option: value for option, value in dialect.items() if value is not None}
        if (
            problem := _dialect_problem(given_dialect)
            or header_options.problem()
            or spelling.problem(types)
            or given_types_problem(given_types or {})
        ):
            raise GraphError(f"{self!r}: {problem}")
        self.columns = None if columns is None else list(columns)
        self.delimiter = delimiter
        self._csv_options = CSVOptions(
            given_dialect, header_options._replace(columns=self.columns), types, spelling, given_types
        )
        self._samples_first_files = True  # besides the types, the header and the escape may come from another file
        self._looks_ahead = not (self._wants_texts or isinstance(types, type))  # for columns that begin empty
        row_type = dict[str, Any] if types == "guess" else types or dict[str, str]
        _declare_items(self, row_type)

    def _new_parser(self) -> TextParser[Row]:
        wanted = self._columns_wanted  # set by the engine if later nodes take batches as columns; else None
        uses = self._uses.with_time(self.time)  # how the graph uses each column
        options = self._csv_options
        named = {*uses.by_name, *filter(None, uses.seen), *(options.given_types or ())}
        options = options._replace(named=named, texts=uses.texts)
        if not self._wants_texts:
            options = options._replace(uses=uses, spelling=options.spelling._replace(has_zone=expects_dates(self.time)))
        return CSVParser(options, guess=not self.encoding, wanted=wanted)

    def _keeps_text(self, name: str) -> bool | None:
        """Return whether the options say that a column stays text; None if its use in the graph decides."""
        options = self._csv_options
        if options.types is None:
            return True if self._wants_texts else None
        kinds = options.given_types or {}
        if isinstance(options.types, type):
            kinds = {field.name: field.kind for field in fields_of(options.types)}
        return bare(kinds.get(name))[0] is str  # `bare` unwraps annotations such as `str | None`

    def _cell_origin(self, name: str, uses: FieldUses) -> CellOrigin | None:
        options = self._csv_options
        if isinstance(options.types, type) or self._keeps_text(name):  # the user has said what the cells are
            return None
        if options.types is None:
            return CellOrigin(self.name, has_empty_texts=not uses.needs_missing(name))
        return CellOrigin(self.name, has_empty_texts=options.given_types is None)

    def _values_for_rules(self, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
        spelling = self._csv_options.spelling
        return cells if self._keeps_text(name) else values_for_rules(self, spelling, name, use, cells)

    def _cell_converter(self) -> Callable[[str, Use], Any] | None:
        return clear_value if self._csv_options.types is None and not self._wants_texts else None

    def _why_rows(self, wanted: WantedColumns) -> str | None:
        """Return why this source must send rows although the graph wants batches as columns; None if it need not."""
        if self._files.is_pipe:
            return "it reads a pipe"
        stores_objects = wanted.stored is None and isinstance(self._csv_options.types, type)
        if wanted.becomes_rows or stores_objects:
            return "a later node needs rows, and text becomes those sooner without columns"
        if any(bare(kind)[0] is Decimal for kind in (self._csv_options.given_types or {}).values()):
            return "types= has a Decimal"
        return types_problem(self._csv_options.types, self._csv_options.spelling)


def _declare_items(source: FileSource[Any], kind: Any) -> None:
    """Tell the graph the type of the items, as writing `CSV[Flight](...)` would."""
    vars(source)["__orig_class__"] = GenericAlias(type(source), (kind,))


def _dialect_problem(dialect: dict[str, Any]) -> str | None:
    """Return what is wrong with the delimiter, quote and escape that the user gave; None if nothing is."""
    characters = {option: character for option, character in dialect.items() if option != "skip_spaces"}
    in_effect = list(({"quote": '"'} | characters).values())  # with the default quote
    for option, character in characters.items():
        pattern, size = (
            ("[^\r\n]+", "one or more characters") if option == "delimiter" else ("[^\r\n]?", "one character")
        )
        if not (isinstance(character, str) and re.fullmatch(pattern, character)):
            return f"{option} must be {size} other than a line end, not {character!r}"
    for character in filter(None, in_effect):
        if sum(character in each for each in in_effect) > 1:
            return f"delimiter, quote and escape must differ, but two of them are {character!r}"
    return None
