"""The files of a log agree on their years, and lines with further parts are read or refused, but never shifted."""

import random
from datetime import UTC, date, datetime, timedelta

import pytest

from streamweave_lab.connectors import AccessLog, Syslog
from streamweave_lab.connectors.files.read.log_sources import _SyslogParser
from streamweave_lab.connectors.formats.findings import Findings
from streamweave_lab.testing import check_source

REQUEST = '[05/Mar/2024:05:00:00 -0700] "GET / HTTP/1.1" 200 5'


def days(first, count, step=1):
    return [date.fromisoformat(first) + timedelta(step * n) for n in range(count)]


def lines(dates):
    return "".join(f"{day:%b %d} 12:00:00 web app: {day}\n" for day in dates)


def one_each(dates, name):
    return {name(number, day): [day] for number, day in enumerate(dates)}


FOLDERS = {
    "months with years": one_each(days("2023-03-15", 30, 30), lambda _, day: f"{day:%Y-%m}.log"),
    "months by number": one_each(days("2023-11-15", 4, 30), lambda _, day: f"{day:%m}.log"),
    "months by name": one_each(days("2023-09-15", 7, 30), lambda _, day: f"{day:%b}.log"),
    "a calendar year by name": one_each(days("2023-01-15", 12, 30), lambda _, day: f"{day:%b}.log"),
    "numbered months": one_each(days("2023-07-15", 14, 30), lambda n, _: f"part-{n:02}.log"),
    "days": one_each(days("2023-06-01", 400), lambda _, day: f"{day}.log"),
    "days in folders": one_each(days("2023-06-01", 300), lambda _, day: f"{day:%Y/%m/%d}/syslog"),
    "numbered days": one_each(days("2023-12-01", 70), lambda n, _: f"day-{n:03}.log"),
    "rotated": {"syslog.2": days("2023-12-20", 7), "syslog.1": days("2023-12-27", 7), "syslog": days("2024-01-03", 7)},
    "rotated the day after": {"syslog-20240101": days("2023-12-31", 2), "syslog": days("2024-01-02", 1)},
    "hosts over New Year": {"a": days("2024-01-01", 9), "b": days("2023-12-30", 9), "c": days("2023-11-30", 40)},
    "hosts in spring": {"a": days("2023-03-01", 9), "b": days("2023-02-27", 9), "c": days("2023-03-02", 9)},
    "hosts for a year": {"a": days("2023-07-01", 365), "b": days("2023-07-02", 365), "c": days("2024-02-01", 9)},
    "a host that came late": {"a": days("2023-12-01", 30), "b": days("2023-01-01", 360)},
    "spring and autumn": {"autumn": days("2023-10-01", 9), "spring": days("2023-03-01", 9)},
}


def read_in_any_order(files, surveyed=16):
    """Look at the first files as a source does, then read all. Return the entries and the warnings."""
    findings, entries = Findings(), []

    def begun(name):
        parser = _SyslogParser(2023, UTC, guess=False)
        parser.path, parser.findings = f"logs/{name}", findings
        parser.begin(lines(files[name]), complete=True)
        return parser

    for name in sorted(files)[:surveyed]:
        begun(name)
    for name in random.Random(1).sample(list(files), len(files)) if surveyed else files:
        entries += begun(name).parse(lines(files[name]), 1)
    return entries, [event for event, _ in findings.take_warnings()]


@pytest.mark.parametrize("files", FOLDERS.values(), ids=FOLDERS)
def test_the_given_year_is_that_of_the_earliest_file(files):
    entries, warnings = read_in_any_order(files)
    assert [str(each["time"].date()) for each in entries] == [each["message"] for each in entries]
    assert not warnings


def test_a_year_in_doubt_is_reported():
    assert read_in_any_order({"a": days("2024-01-01", 1), "b": days("2023-11-01", 1)})[1] == ["source.year_in_doubt"]
    oldest_last = {"a": days("2024-01-01", 1), "b": days("2023-12-01", 1)}
    assert read_in_any_order(oldest_last, surveyed=0)[1] == ["source.year_in_doubt"]


def test_a_folder_goes_on_into_the_next_year(polled, tmp_path):
    for name, day in [("a", "2023-12-31"), ("b", "2024-01-01"), ("c", "2024-02-29")]:
        (tmp_path / name).write_text(lines(days(day, 1)))
    assert [each["time"].year for each in polled(Syslog("log", tmp_path, year=2023)).to_end()] == [2023, 2024, 2024]


@pytest.fixture
def read(polled, tmp_path):
    def read(kind, *lines):
        (path := tmp_path / "log").write_text("\n".join(lines))
        drive = polled(kind("log", path))
        return drive.to_end(), drive.failures

    return read


@pytest.mark.parametrize(
    ("line", "parts"),
    [
        ("Mar  5 13:00:00 mac Google Chrome Helper[12]: a: b", ("Google Chrome Helper", "12", "a: b")),
        ("2024-03-05T13:00:00Z mac My App[12]: a", ("My App", "12", "a")),
        ("<34>1 2024-03-05T13:00:00Z mac My App 12 ID7 - a", ("My App", "12", "a")),
        ("Mar  5 13:00:00 mac message repeated: 3 times", (None, None, "message repeated: 3 times")),
        ("Mar  5 13:00:00 mac cron: my job[3]: done", ("cron", None, "my job[3]: done")),
    ],
)
def test_a_program_may_have_spaces_if_its_process_is_named(read, line, parts):
    [entry], _ = read(Syslog, line)
    assert (entry["host"], entry["app"], entry["pid"], entry["message"]) == ("mac", *parts)


@pytest.mark.parametrize(
    ("kind", "line"),
    [
        *((Syslog, f"<34>1 {stamp} web app - - -") for stamp in ("1701011200123", "2024-W10-2", "2024-03-05-07:00")),
        *((Syslog, f"2024-03-05T{clock} web a: b") for clock in ("12.5", "12:30.5", "12:00:00+01:99", "12:00:00:30")),
        (Syslog, "Mar  5 13:00:0012345678 web a: b"),
        (AccessLog, f"::1 - - {REQUEST.replace('-0700', '+0199')}"),
    ],
)
def test_a_time_in_an_odd_spelling_is_refused(read, kind, line):
    entries, [failure] = read(kind, line)
    assert (entries, failure.item) == ([], line)


@pytest.mark.parametrize("vhost", ["example.com:443", "example.com", "_", "10.0.0.1:80"])
@pytest.mark.parametrize("rest", ["1.2.3.4 - -", "::1 id ann", "pc.example.org - ann lee"])
def test_a_virtual_host_comes_before_the_client(read, vhost, rest):
    [entry], _ = read(AccessLog, f'{vhost} {rest} {REQUEST} "-" "curl"')
    assert [entry[key] or "-" for key in ("vhost", "client", "ident", "user")] == [vhost, *rest.split(" ", 2)]
    assert entry["time"] == datetime(2024, 3, 5, 12, tzinfo=UTC)


def test_an_address_is_a_virtual_host_in_a_file_that_has_others(tmp_path):
    vhosts = ["10.0.0.1", "example.com", *["10.0.0.1"] * 6]
    (path := tmp_path / "log").write_text("".join(f"{each} ::1 - - {REQUEST} {'x' * 20_000}\n" for each in vhosts))
    assert [each["vhost"] for each in check_source(lambda: AccessLog("log", path), longest_poll=120)] == vhosts


@pytest.mark.parametrize("before", ["5.6.7.8", "5.6.7.8,", "Mar 5 13:00:00 web nginx:", "example.com 443", "a -"])
def test_other_fields_before_the_client_are_refused(read, before):
    entries, [failure] = read(AccessLog, f"{before} 1.2.3.4 - - {REQUEST}")
    assert not entries
    assert "connectors.Lines" in str(failure.error)
