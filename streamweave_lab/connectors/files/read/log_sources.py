"""Logfmt, Syslog and AccessLog: sources that turn each line of a log into a dict, called an entry.

Each format has a section below, with its patterns, its public source, and its parser. The source makes one parser for
each file. A parser's `begin` sees a sample of the file, `_entry` converts one line, and `snapshot` and `restore` carry
what it has learnt through a checkpoint. With `guess`, its base class detects the encoding.

The patterns use possessive quantifiers (`++`, `*+`), which never backtrack. In error messages, `reader_hint` adds
advice such as "; try connectors.CSV" if the line suits another source.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from ipaddress import ip_address
from typing import Any

from streamweave_lab.connectors.files.file_kinds import reader_hint
from streamweave_lab.connectors.files.file_set import Paths
from streamweave_lab.connectors.files.read.file_source import FileSource
from streamweave_lab.connectors.files.read.syslog_years import LogYears
from streamweave_lab.connectors.formats.columns import Spelling
from streamweave_lab.connectors.formats.encodings import GuessingParser
from streamweave_lab.connectors.formats.guessing import UsedTexts, values_for_rules
from streamweave_lab.connectors.formats.record_types import with_added
from streamweave_lab.connectors.formats.text_parser import BadText, TextParser
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.fields.picking import Names
from streamweave_lab.graph.fields.uses import GivesTexts, Use
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.durations import Duration

Entry = dict[str, Any]

_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")
_MONTH = f"({'|'.join(_MONTHS)})"
_IN_QUOTES = r'(?:[^"\\]++|\\.)*+'


class _LogParser(GuessingParser[Entry]):
    """Makes one entry of each line that is not blank."""

    def parse(self, text: str, line: int) -> list[Entry | BadText]:
        """Parse whole lines, of which the first has the number `line`. A bad one becomes a BadText."""
        entries: list[Entry | BadText] = []
        for number, raw in enumerate(text.replace("\r\n", "\n").split("\n"), line):
            if raw and not raw.isspace():
                try:
                    entries.append(self._entry(raw))
                except ValueError as error:
                    entries.append(self.refuse(raw, number, error))
        if self.added:  # columns that every entry of this file gets, such as the file's name
            return [each if isinstance(each, BadText) else with_added(each, self.added) for each in entries]
        return entries

    def _entry(self, line: str) -> Entry:
        """Convert one line. Raises: ValueError for a bad line, which then leaves by the port `error`."""
        raise NotImplementedError


def _none_if_dash(text: str | None) -> str | None:
    """Return None for "-", which logs write for a missing value."""
    return None if text == "-" else text


# --- logfmt ---

# The groups are the key, a quoted value and a bare value. A key alone has neither value.
_PAIR = re.compile(rf'([^\s="]++)(?:="({_IN_QUOTES})"|=(?!")(\S*+))?(?:\s++|$)')
_ESCAPE = re.compile(r'(?:\\u[0-9a-fA-F]{4}|\\["\\/bfnrt])+')


class Logfmt(FileSource[Entry], GivesTexts):
    """Reads lines such as `level=info msg="it works" cached` as dicts. The arguments are those of `Lines`.

    Values are texts, except numbers, dates and truth values that the graph calculates with or orders by name. A key
    without a value is True. A key that comes again gets a number: `tag`, `tag_2`. A line that does not begin with a
    pair, or has an unclosed quote, leaves by `error`.
    """

    def _new_parser(self) -> TextParser[Entry]:
        return _LogfmtParser(
            UsedTexts(self._uses, self._findings, "convert it in a Map behind the source"), guess=not self.encoding
        )

    def _values_for_rules(self, name: str, use: Use, cells: Sequence[str]) -> Sequence[Any]:
        return values_for_rules(self, Spelling(), name, use, cells)


class _LogfmtParser(_LogParser):
    """`converter` makes values of the texts that the graph calculates with."""

    def __init__(self, converter: UsedTexts, *, guess: bool) -> None:
        super().__init__(guess=guess)
        self._converter = converter
        self._follows_uses = True
        """False keeps all values as text, for a run that an earlier release began."""

    def snapshot(self) -> dict[str, Any]:
        return super().snapshot() | {"follows_uses": self._follows_uses}

    def restore(self, state: dict[str, Any]) -> None:
        """Continue from a snapshot. If it predates conversion, keep values as text, as later nodes have saved them."""
        super().restore(state)
        self._follows_uses = state.get("follows_uses", False)

    def _entry(self, line: str) -> Entry:
        entry: Entry = {}
        repeats: dict[str, int] = {}
        at = len(line) - len(line.lstrip())
        while at < len(line):
            pair = _PAIR.match(line, at)
            # The first key must have a value. `lastindex` is 1 if only the key's group has matched.
            if pair is None or (not entry and pair.lastindex == 1):
                raise ValueError(
                    f'key=value or key="value" is expected at column {at + 1}{reader_hint(line, "Logfmt")}'
                )
            key, quoted, value = pair.groups()
            if quoted is not None:
                value = _ESCAPE.sub(lambda escapes: json.loads(f'"{escapes[0]}"'), quoted)
            unique = key
            while unique in entry:
                repeats[key] = repeats.get(key, 1) + 1
                unique = f"{key}_{repeats[key]}"
            entry[unique] = True if value is None else value
            at = pair.end()
        return self._converter.convert(entry) if self._follows_uses else entry


# --- syslog ---

_SEVERITIES = ("emerg", "alert", "crit", "err", "warning", "notice", "info", "debug")
_FACILITIES = (
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp", "ntp",
    "audit", "alert", "clock", *(f"local{number}" for number in range(8)),
)  # fmt: skip
"""By number. The priority of a line is 8 times the number of its facility, plus that of its severity."""
_NAME = r'[^\s="\]]++'
_PARAMETER = re.compile(rf' ({_NAME})="({_IN_QUOTES})"')
_ELEMENT = re.compile(rf'\[({_NAME})((?: {_NAME}="{_IN_QUOTES}")*+)\]')
_APP_WITH_SPACES = r"[^\s\[:]++(?: [^\s\[:]++){1,5}"
"""A program such as "Google Chrome Helper". Only the number of its process tells it from the words of a message."""
_RFC_5424 = re.compile(
    rf"<(?P<priority>\d{{1,3}})>1 (?P<stamp>\S+) (?P<host>\S+) (?P<app>\S++|{_APP_WITH_SPACES}?(?= \d++ )) "
    rf"(?P<pid>\S+) (?P<msgid>\S+) (?P<data>-|(?:{_ELEMENT.pattern})+)(?: \ufeff?(?P<message>.*))?"
)
"""As in `<34>1 2024-03-05T13:00:00Z host app 12 ID7 [name key="value"] message`."""
_TRADITIONAL = re.compile(
    r"(?:<(?P<priority>\d{1,3})>)?"
    rf"(?:(?P<stamp>\d{{4}}-\d\d-\d\dT[\d:.Z+-]++)|(?P<month>{_MONTH}) +(?P<day>\d\d?) "
    r"(?P<clock>\d\d:\d\d:\d\d(?:\.\d++)?+))"
    rf"(?: (?P<host>\S++)(?<!:))?(?: ++(?P<app>[^\s\[:]++|{_APP_WITH_SPACES}(?=\[\d++\]))"
    r"(?:\[(?P<pid>[^\]\s]*+)\])?:(?!//)|(?= |$)) ?(?P<message>.*)"
)
"""As in `<34>Mar  5 13:00:00 host app[12]: message`. The priority is optional, and rsyslog writes an ISO time."""
_WITHOUT_YEAR = re.compile(rf"^(?:<\d{{1,3}}>)?{_MONTH} +\d\d? \d\d:", re.MULTILINE)
_STAMP = re.compile(r"\d{4}-?\d\d-?\d\dT\d\d:?\d\d(?::?\d\d(?:[.,]\d++)?)?(?:Z|[+-]\d\d(?::?[0-5]\d)?)?")
"""`fromisoformat` takes more: it reads 12:30.5 as half a second, and the zone +01:99 as +02:39."""
_CLOCK_SKEW = 2 * 86_400
"""How many seconds a line without a year may be in the future before it counts as last year's."""


class Syslog(FileSource[Entry]):
    """Reads syslog lines as dicts: RFC 3164, RFC 5424, and the files that rsyslog writes.

    The keys are time (an aware datetime), host, app, pid, facility, severity, msgid, data and message; a part that the
    line lacks is None.

    - `zone`, such as "Europe/Paris", applies to times without one. The hour that repeats in autumn is read as the
      earlier one.
    - `year` applies to times without one, and is the year of the earliest line of all files. By default a line is from
      the last twelve months. Files that span more than a year need dates in their names.

    The other arguments are those of `Lines`.
    """

    def __init__(
        self,
        name: str,
        path: Paths,
        *,
        year: int | None = None,
        zone: str | tzinfo = UTC,
        encoding: str | None = None,
        follow: bool = False,
        time: Callable[[Entry], float | datetime] | Names | None = None,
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
            lag=lag,
            idle_after=idle_after,
            ahead=ahead,
            file_column=file_column,
            partitions=partitions,
            storage_options=storage_options,
        )
        from streamweave_lab.graph.checks.zones import find_zone  # importing zoneinfo takes milliseconds

        if year is not None and (type(year) is not int or not 1900 <= year <= 9999):
            raise GraphError(f"{self!r}: year must be a number such as 2024, not {year!r}")
        try:
            self._tzinfo = zone if isinstance(zone, tzinfo) else find_zone(zone)
        except ValueError:
            raise GraphError(f'{self!r}: zone must be a name such as "Europe/Paris", not {zone!r}') from None
        self.year = year
        self.zone = str(zone)
        # With `year`, the year of one file depends on the others, so the base class must sample files before reading.
        self._samples_first_files = year is not None

    def _new_parser(self) -> TextParser[Entry]:
        return _SyslogParser(self.year, self._tzinfo, guess=not self.encoding)


class _SyslogParser(_LogParser):
    def __init__(self, year: int | None, zone: tzinfo, *, guess: bool) -> None:
        super().__init__(guess=guess)
        self._zone = zone
        self._year = year
        """The source's `year` at first, and then the year of the last line. None means the last twelve months."""
        self._month: int | None = None
        """The month of the last line that had no year; None before the first."""

    def begin(self, sample: str, *, complete: bool) -> None:
        super().begin(sample, complete=complete)
        if self._year is not None and (months := _WITHOUT_YEAR.findall(sample)):
            # `findings` is shared by the source's parsers. From the months of all files, LogYears finds their years.
            LogYears(self._year, self.findings).note(self.path, [_MONTHS.index(month) + 1 for month in months])

    def snapshot(self) -> dict[str, Any]:
        return {**super().snapshot(), "year": self._year, "month": self._month}

    def restore(self, state: dict[str, Any]) -> None:
        super().restore(state)
        self._year = state.get("year", self._year)
        self._month = state.get("month")

    def _entry(self, line: str) -> Entry:
        if not (match := _RFC_5424.fullmatch(line) or _TRADITIONAL.fullmatch(line)):
            raise ValueError(f"this is not a syslog line{reader_hint(line, 'Syslog')}")
        parts = match.groupdict()
        facility = severity = None
        if parts["priority"] is not None:
            if (priority := int(parts["priority"])) >= 8 * len(_FACILITIES):
                raise ValueError(f"the priority {priority} is above 191, the highest of syslog")
            facility, severity = _FACILITIES[priority // 8], _SEVERITIES[priority % 8]
        return {
            "time": self._time(parts),
            "host": _none_if_dash(parts["host"]),
            "app": _none_if_dash(parts["app"]),
            "pid": _none_if_dash(parts["pid"]),
            "facility": facility,
            "severity": severity,
            "msgid": _none_if_dash(parts.get("msgid")),
            "data": (_structured_data(parts["data"]) or None) if "data" in parts else None,
            "message": parts["message"] or "",
        }

    def _time(self, parts: Mapping[str, Any]) -> datetime | None:
        """Return the time of a line from its groups. Only RFC 3164 has no "stamp", and only RFC 5424 has "data"."""
        if parts["stamp"] is None:
            self.detected_format = {"format": "RFC 3164", "zone": str(self._zone)}
            return self._with_year(_MONTHS.index(parts["month"]) + 1, f"{parts['day']:0>2}T{parts['clock']}")
        self.detected_format = {"format": "RFC 5424" if "data" in parts else "rsyslog"}
        if parts["stamp"] == "-":
            return None
        if not _STAMP.fullmatch(parts["stamp"]):
            raise ValueError("the time is not written like 2024-03-05T13:00:00+01:00")
        return self._in_zone(parts["stamp"])

    def _with_year(self, month: int, rest: str) -> datetime:
        """Complete a time that has no year. `rest` has the day and the time of day, as in "05T13:00:00"."""
        if self._year is not None:
            if self._month is None:
                year = LogYears(self._year, self.findings).first_year(self.path, month)
            else:  # around New Year, the lines of several hosts may go back and forth between December and January
                year = self._year
                if month - self._month < -1:  # more than a month back is a new year, and not just disorder
                    year += 1
                elif month - self._month == 11:  # from January back to December
                    year -= 1
            time = self._in_zone(f"{year}-{month:02}-{rest}")
            self._year, self._month = time.year, month
            return time
        latest = datetime.fromtimestamp(SYSTEM_CLOCK.wall() + _CLOCK_SKEW, UTC)
        for year in (latest.year, latest.year - 1):
            with suppress(ValueError):  # 29 February
                if (time := self._in_zone(f"{year}-{month:02}-{rest}")) <= latest:
                    return time
        raise ValueError("the last twelve months had no such time; if the file is older, give year=")

    def _in_zone(self, stamp: str) -> datetime:
        time = datetime.fromisoformat(stamp)
        return time if time.tzinfo else time.replace(tzinfo=self._zone)


def _structured_data(data: str) -> dict[str, Entry]:
    """Return the parameters of each element of RFC 5424. One that comes several times has a list of its values."""
    values_by_element: dict[str, dict[str, list[str]]] = {}
    for name, parameters in _ELEMENT.findall(data):
        element = values_by_element.setdefault(name, {})
        for key, value in _PARAMETER.findall(parameters):
            element.setdefault(key, []).append(re.sub(r'\\(["\\\]])', r"\1", value))
    return {
        name: {key: each if len(each) > 1 else each[0] for key, each in values_by_element[name].items()}
        for name in values_by_element
    }


# --- Access logs ---

_ACCESS = re.compile(
    rf"(\S++) (\S++) ([^\[]+?) \[(\d\d)/{_MONTH}/(\d{{4}}):(\d\d:\d\d:\d\d) ([+-]\d\d[0-5]\d)\] "
    rf'"({_IN_QUOTES})" (\d{{3}}|-) (\d++|-)(?: "({_IN_QUOTES})" "({_IN_QUOTES})")?(?: (.*))?'
)
"""As in `client ident user [05/Mar/2024:13:00:00 +0100] "request" status bytes "referer" "agent" extra`."""
_REQUEST = re.compile(r"([A-Z_-]+) (.+?)(?: (HTTP/[\d.]+))?")
_LIKE_ADDRESS = re.compile(r"[\da-fA-F:.]+")
_LINES_SAMPLED = 20


class AccessLog(FileSource[Entry]):
    """Reads a web server's log in the common or combined format as dicts. The arguments are those of `Lines`.

    The keys are client, ident, user, time (an aware datetime), request, method, path, protocol, status, bytes,
    referer, user_agent, and extra for the rest of the line. A part that is missing or "-" is None, but bytes is 0.
    A line that begins with a virtual host, as in Apache's vhost_combined, also has the key vhost.
    """

    def _new_parser(self) -> TextParser[Entry]:
        return _AccessParser(guess=not self.encoding)


class _AccessParser(_LogParser):
    _has_vhosts = False
    """Whether a line has shown that an address before the client is a virtual host, and not a client behind a proxy."""

    def snapshot(self) -> dict[str, Any]:
        return {**super().snapshot(), "vhosts": self._has_vhosts}

    def restore(self, state: dict[str, Any]) -> None:
        super().restore(state)
        self._has_vhosts = state.get("vhosts", False)

    def begin(self, sample: str, *, complete: bool) -> None:
        super().begin(sample, complete=complete)
        # Parsing the first lines sets `_has_vhosts`, before the first entry needs it.
        for line in sample.split("\n", _LINES_SAMPLED)[:_LINES_SAMPLED]:
            with suppress(ValueError):
                self._entry(line.removesuffix("\r"))

    def _entry(self, line: str) -> Entry:
        match = _ACCESS.fullmatch(line)
        if not match:
            raise ValueError(f"this is not the common or combined log format{reader_hint(line, 'AccessLog')}")
        client, ident, user, day, month, year, clock, zone, request, status, size, referer, agent, extra = (
            match.groups()
        )
        vhost = None
        form = "common" if agent is None else "combined"
        # A virtual host shifts the fields, so that `user` has two words. But a user's name may have a space too.
        # A shift shows in the usual "-" of ident: it is missing from its place, or has moved into `user`.
        if " " in user and (ident != "-" or "-" in user.split(" ")):
            vhost, client, ident, user = self._with_vhost(client, ident, *user.split(" ", 1))
            form = f"vhost_{form}"
        self.detected_format = {"format": form}
        request = _unescaped(request)
        parts = _REQUEST.fullmatch(request or "")
        method, path, protocol = parts.groups() if parts else (None, None, None)
        entry = {
            "client": client,
            "ident": _none_if_dash(ident),
            "user": _none_if_dash(user),
            "time": datetime.fromisoformat(f"{year}-{_MONTHS.index(month) + 1:02}-{day}T{clock}{zone}"),
            "request": request,
            "method": method,
            "path": path,
            "protocol": protocol,
            "status": None if status == "-" else int(status),
            "bytes": 0 if size == "-" else int(size),
            "referer": _unescaped(referer),
            "user_agent": _unescaped(agent),
            "extra": extra or None,
        }
        return entry if vhost is None else {"vhost": _none_if_dash(vhost), **entry}

    def _with_vhost(self, vhost: str, client: str, ident: str, user: str) -> tuple[str, str, str, str]:
        """Return the fields as given. Raises: ValueError unless they look like vhost, client, ident and user."""
        is_address = _is_address(vhost)
        may_be_proxy_list = vhost.endswith((",", ":")) or (is_address and not self._has_vhosts)
        lacks_client = client == "-" or (ident != "-" and not _is_address(client))
        has_more_fields = " " in user and "-" in user.split(" ")
        if may_be_proxy_list or lacks_client or has_more_fields:
            raise ValueError(
                "this is not the common or combined log format: before the time it has other fields than a virtual "
                "host, client, ident and user; read it with connectors.Lines"
            )
        self._has_vhosts |= not is_address
        return vhost, client, ident, user


def _is_address(text: str) -> bool:
    if not _LIKE_ADDRESS.fullmatch(text):  # much faster than the exception
        return False
    try:
        ip_address(text)
    except ValueError:
        return False
    return True


def _unescaped(text: str | None) -> str | None:
    r"""Undo \" and \\. Escapes such as \x16 stay, because they may stand for bytes that are not text."""
    return re.sub(r'\\(["\\])', r"\1", text) if text and "\\" in text else _none_if_dash(text)
