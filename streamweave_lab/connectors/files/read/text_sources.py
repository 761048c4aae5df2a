"""Lines, JSONLines and CSV: sources that read text files."""

from __future__ import annotations

from collections.abc import Mapping
from decimal import Decimal
from types import GenericAlias
from typing import TYPE_CHECKING, Any, Literal

from typing_extensions import TypeVar

from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.formats.column_types import Spelling
from streamweave_lab.connectors.formats.columns import bare
from streamweave_lab.connectors.formats.csv.parser import CSVOptions, CSVParser
from streamweave_lab.connectors.formats.csv.plain_cells import types_problem
from streamweave_lab.connectors.formats.encodings import GuessingParser
from streamweave_lab.connectors.formats.guessing import given_types_problem
from streamweave_lab.connectors.formats.headers import HeaderOptions
from streamweave_lab.connectors.formats.json_dates import JSONDates
from streamweave_lab.connectors.formats.json_lines_parser import JSONLinesParser
from streamweave_lab.connectors.formats.record_types import check_types, field_names, fields_of, with_added
from streamweave_lab.connectors.formats.typed_rows import has_defaults
from streamweave_lab.durations import Duration
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.times import Zone, named_time_of
from streamweave_lab.graph.fields.uses import GivesTexts
from streamweave_lab.graph.on_columns import GivesColumns, Wanted

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence
    from datetime import datetime

    from streamweave_lab.connectors.files.file_set import Paths
    from streamweave_lab.connectors.formats.text_parser import TextParser

Value = TypeVar("Value", default=Any)
Row = TypeVar("Row", default=dict[str, Any])


class Lines(FileSource[str]):
    """Reads the lines of a text file, without their ends.

    - `path` may be a folder, a pattern such as "logs/*.txt", or a list of paths. A folder includes its subfolders.
      The files are read in the order of their names, or merged by `time`; each of several workers reads some of them.
    - `file_column` names a column for the name of the file. Folders such as `month=7` add columns too: with
      `partitions=True` always, with False never, by default if they are inside the folder `path`. With added columns,
      an item is a dict whose "line" has the text.
    - A compressed file is unpacked.
    - Without `encoding`, the source detects UTF-8, UTF-16, UTF-32 and cp1252.
    - With `follow` the source never ends: it also reads what is written to the file later, and continues if the file is
      truncated or rotated.
    - `time`, `zone`, `lag`, `idle_after` and `ahead` are as for `Replay`.

    A line that cannot be decoded leaves by the port `error`, as bytes.

    Raises: FileNotFoundError; GraphError for an option that cannot be used with this path.
    """

    def _new_parser(self) -> TextParser[str]:
        return _LinesParser(guess=not self.encoding)


class _LinesParser(GuessingParser[str]):
    wants_data = False

    def parse(self, text: str, line: int) -> list[Any]:
        lines = text.replace("\r\n", "\n")[:-1].split("\n")
        return [with_added({"line": each}, self.added) for each in lines] if self.added else lines


class JSONLines(FileSource[Value]):
    """Reads a file with one JSON value in each line. Blank lines are skipped.

    With `types` (a dataclass, TypedDict, msgspec Struct or pydantic model) each item is of that class. A line that is
    not JSON, or does not fit the class, leaves by the port `error`, as text. Everything else is as for `Lines`, but
    cp1252 is not detected. A file that is one array of objects fails the run, unless it is one line with a line end.

    Dates in the field of `time` and in the fields of `types` are read as by `CSV`, also with `date_format`. In a dict
    they become ISO text.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        types: type[Value] | Literal["guess"] | None = None,
        date_format: str | None = None,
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
        if types is not list:
            check_types(self, types)
        self._types, self._judges_together, self.date_format = types, has_defaults(types), date_format
        if isinstance(types, type):
            _declare_items(self, types)

    def _new_parser(self) -> TextParser[Value]:
        return JSONLinesParser(
            self._types, JSONDates(self._types, self.time, self.date_format), guess=not self.encoding
        )


class CSV(FileSource[Row], GivesColumns, GivesTexts):
    """Reads the rows of a CSV file. Each item is a dict by column name, unless `types` is a class.

    The source detects each of these options that is None, and reports its findings in the Status:

    - `delimiter`, `quote` and `escape` are single characters; "" turns `quote` or `escape` off. `skip_spaces` drops
      spaces after a delimiter.
    - `skip_rows` is the number of lines above the table. `header` says whether the table's first row has names.
    - `columns` names the columns of a file without a header. With `header=True` it replaces the names in the file.
    - `units_row` and `totals_row` say whether the row below the header and a last row such as "Total,…" are left out.
      They are looked for unless all columns are text, and a warning names them.

    With `pad_rows`, a row that has too few fields gets empty ones.

    `types` is a dataclass, TypedDict, msgspec Struct or pydantic model, "guess" for dicts with numbers and dates, or
    "text" for dicts of texts. A mapping such as `{"temp": float}` gives the types of some columns; the others are
    guessed, and their empty cells are None, also among texts.

    `decimal` ("." or ","), `date_format` (as for strptime, or "excel" for serial dates) and `missing` (texts such as
    "NA") describe the values. With one of them, or with `time` given by name, the default of `types` is `{}`. Otherwise
    only the columns that the graph calculates with or orders by name are guessed, and the others stay text.

    Empty rows are skipped. A row that is not valid CSV or does not fit the columns leaves by the port `error`, as text.
    The run fails if the header is unreadable or the layout is ambiguous. Everything else is as for `Lines`.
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
        self._wants_texts, self.date_format = types == "text", date_format
        if isinstance(types, Mapping):
            given_types, types = dict(types), "guess"
        elif types == "text":
            types = None
        elif types is None and (named_time_of(self.time) is not None or spelling != Spelling()):
            given_types, types = {}, "guess"
        check_types(self, types)
        table = HeaderOptions(header, columns, skip_rows, field_names(types), pad_rows, units_row, totals_row)
        dialect = {"delimiter": delimiter, "quote": quote, "escape": escape, "skip_spaces": skip_spaces}
        given = {option: value for option, value in dialect.items() if value is not None}
        if (
            problem := _problem_with(given)
            or table.problem()
            or spelling.problem(types)
            or given_types_problem(given_types or {})
        ):
            raise GraphError(f"{self!r}: {problem}")
        self.columns, self.delimiter = None if columns is None else list(columns), delimiter
        self._csv_options = CSVOptions(given, table._replace(columns=self.columns), types, spelling, given_types)
        self._judges_together = True  # also the header and the escape may come from another file
        _declare_items(self, dict[str, Any] if types == "guess" else types or dict[str, str])

    def _new_parser(self) -> TextParser[Row]:
        wanted = self._columns_wanted
        options, uses = self._csv_options, self._uses.with_time(self.time)
        options = options._replace(named={*uses.by_name, *(options.given_types or ())})
        if not self._wants_texts:
            options = options._replace(uses=uses)
        return CSVParser(options, guess=not self.encoding, wanted=None if wanted is None else wanted.fields)

    def _keeps_text(self, name: str) -> bool | None:
        options = self._csv_options
        if options.types is None:
            return True if self._wants_texts else None
        kinds = options.given_types or {}
        if isinstance(options.types, type):
            kinds = {field.name: field.kind for field in fields_of(options.types)}
        return bare(kinds.get(name))[0] is str

    def _why_rows(self, wanted: Wanted) -> str | None:
        if self._files.is_pipe:
            return "it reads a pipe"
        if wanted.becomes_rows:
            return "a later node needs rows, and text becomes those sooner without columns"
        if any(bare(kind)[0] is Decimal for kind in (self._csv_options.given_types or {}).values()):
            return "types= has a Decimal"
        return types_problem(self._csv_options.types, self._csv_options.spelling)


def _declare_items(source: FileSource[Any], kind: Any) -> None:
    """Tell the graph the type of the items, as writing `CSV[Flight](...)` would."""
    vars(source)["__orig_class__"] = GenericAlias(type(source), (kind,))


def _problem_with(dialect: dict[str, Any]) -> str | None:
    marks = {option: mark for option, mark in dialect.items() if option != "skip_spaces"}
    for option, mark in marks.items():
        if not isinstance(mark, str) or len(mark) > 1 or mark in ("\n", "\r") or (option == "delimiter" and not mark):
            return f"{option} must be one character other than a line end, not {mark!r}"
        if mark and list(({"quote": '"'} | marks).values()).count(mark) > 1:
            return f"delimiter, quote and escape must differ, but two of them are {mark!r}"
    return None
