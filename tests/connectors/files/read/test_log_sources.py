"""Logfmt, Syslog and AccessLog turn lines into dicts, and refuse the lines of other formats."""

import gzip
from datetime import UTC, datetime, timedelta

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors.files.read.log_sources import AccessLog, Logfmt, Syslog
from streamweave_lab.errors import GraphError
from streamweave_lab.testing import check_source

NOON = datetime(2024, 3, 5, 12, tzinfo=UTC)
LINES = {
    Logfmt: r'level=info msg="a \"b\"\n\u00e9 C:\x" url=/a?b=c empty= cached level=2',
    Syslog: "<34>Mar  5 13:00:00 web su[12]: failed: twice",
    AccessLog: '::1 - ann lee [05/Mar/2024:05:00:00 -0700] "GET /a?b HTTP/1.1" 304 -',
}


@pytest.fixture
def read(polled, tmp_path):
    def read(kind, *lines, **options):
        (path := tmp_path / "log.gz").write_bytes(gzip.compress("\r\n\r\n".join(lines).encode()))
        drive = polled(kind("log", path, **options))
        return drive.to_end(), drive.failures

    return read


def test_logfmt_has_quotes_escapes_flags_and_repeated_keys(read):
    entry = {"level": "info", "msg": 'a "b"\né C:\\x', "url": "/a?b=c", "empty": "", "cached": True, "level_2": "2"}
    assert read(Logfmt, LINES[Logfmt]) == ([entry], [])


@pytest.mark.parametrize(
    ("line", "parts"),
    [
        (LINES[Syslog], ("web", "su", "12", "auth", "crit", "failed: twice")),
        ("Mar 05 13:00:00 web last message repeated", ("web", "last message repeated")),
        ("Mar  5 13:00:00 cron[1]: no host", ("cron", "1", "no host")),
        ("2024-03-05T14:00:00.000000+02:00 web kernel: [1.5] up", ("web", "kernel", "[1.5] up")),
        ("<0>1 2024-03-05T12:00:00Z - - - - -", ("kern", "emerg", "")),
        (
            '<165>1 2024-03-05T12:00:00Z web app - ID7 [a@1 x="\\]\\"" ip="1" ip="2"][b] \ufeff[hi]',
            ("web", "app", "local4", "notice", "ID7", {"a@1": {"x": ']"', "ip": ["1", "2"]}, "b": {}}, "[hi]"),
        ),
    ],
)
def test_syslog_is_read_in_each_of_its_forms(read, line, parts):
    [entry], _ = read(Syslog, line, year=2024, zone="Europe/Paris")
    assert [part for part in entry.values() if part is not None] == [NOON, *parts]


def test_the_year_moves_on_at_new_year_also_in_a_resumed_run(tmp_path):
    days = ["Dec 31", "Jan  1", "Dec 31", "Jan  1", "Feb 29", "Nov  1"]
    (path := tmp_path / "log").write_text("".join(f"{day} 00:00:00 web a: {'x' * 40_000}\n" for day in days))
    entries = check_source(lambda: Syslog("log", path, year=2023), longest_poll=120)
    assert [entry["time"].year for entry in entries] == [2023, 2024, 2023, 2024, 2024, 2024]


def test_a_line_without_a_year_is_from_the_last_twelve_months(read):
    times = [datetime.now(UTC).replace(microsecond=0) - timedelta(days) for days in (360, 180, 0, -1)]
    entries, _ = read(Syslog, *(f"{time:%b %d %X} web a: b" for time in times))
    assert [entry["time"] for entry in entries] == times


@pytest.mark.parametrize("option", ["year", "zone"])
def test_a_bad_year_or_zone_is_refused(read, option):
    with pytest.raises(GraphError, match=f"{option} must"):
        read(Syslog, **{option: "Mars"})


def test_access_logs_are_common_or_combined_and_keep_requests_that_are_not_http(read):
    line = LINES[AccessLog]
    (common, combined, odd), _ = read(AccessLog, line, line + r' "-" "a \"b\"" 0.1', line.replace("GET /a?b", r"\x16"))
    assert common == {
        "client": "::1", "ident": None, "user": "ann lee", "time": NOON, "request": "GET /a?b HTTP/1.1",
        "method": "GET", "path": "/a?b", "protocol": "HTTP/1.1", "status": 304, "bytes": 0, "referer": None,
        "user_agent": None, "extra": None,
    }  # fmt: skip
    assert combined == {**common, "user_agent": 'a "b"', "extra": "0.1"}
    assert (odd["request"], odd["method"]) == (r"\x16 HTTP/1.1", None)


@pytest.mark.parametrize(
    ("kind", "line", "words"),
    [
        (Logfmt, 'a=1 b="open', "column 5"),
        (Logfmt, '{"a": 1}', "connectors.JSONLines"),
        (Logfmt, LINES[Syslog], "connectors.Syslog"),
        (Syslog, LINES[AccessLog].replace(" lee", ""), "connectors.AccessLog"),
        (Syslog, "<192>Mar  5 13:00:00 web a: b", "priority"),
        (Syslog, "Feb 30 13:00:00 web a: b", "no such time"),
        (AccessLog, LINES[Logfmt], "connectors.Logfmt"),
        (AccessLog, "1.2.3.4, " + LINES[AccessLog], "combined"),
    ],
)
def test_a_bad_line_leaves_by_error_with_its_number(read, kind, line, words):
    entries, [failure] = read(kind, LINES[kind], line, LINES[kind])
    assert (len(entries), failure.item) == (2, line)
    assert "line 3: " in str(failure.error)
    assert words in str(failure.error)


def test_the_time_of_an_entry_can_be_its_event_time_on_shards(tmp_path):
    for name in "abc":
        (tmp_path / name).write_bytes(gzip.compress(LINES[AccessLog].encode()))
    log = AccessLog("log", tmp_path, time=lambda entry: entry["time"])
    run = sw.Graph("g", log >> sw.Collect("got")).run_to_end(shards=2)
    assert [entry["time"] for entry in run["got"].items] == [NOON] * 3
