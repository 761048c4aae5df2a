"""Downloads from servers on this machine that pause, fail, redirect and change their files."""

import gzip
import io
import re
import socket
import tarfile
import threading
import traceback
import zipfile
import zlib
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from random import Random

import fsspec
import pytest
from fsspec.implementations.memory import MemoryFileSystem

from streamweave_lab.connectors.files.places import Content, locate

DATA = Random(1).randbytes(150_000).hex().encode()
SECRET = "hunter22"
OLD = "Mon, 01 Jan 2024 00:00:00 GMT"
LOGIN = b'\n<!DOCTYPE html>\n<html><form><input type="password"></form></html>\n'
PAGE = b"<html>\n<p>news</p>\n</html>\n"
HTML = {"Content-Type": "text/html"}


@pytest.fixture(autouse=True)
def no_proxies(monkeypatch):
    for name in ("http_proxy", "https_proxy", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


@contextmanager
def server(*answers):
    """Give each request the next answer, and the last one again. Yield the address and the requests."""
    requests = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self)
            with suppress(ConnectionError):
                answers[min(len(requests), len(answers)) - 1](self)

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as httpd:
        threading.Thread(target=httpd.serve_forever, args=(0.005,)).start()
        try:
            yield f"http://127.0.0.1:{httpd.server_port}", requests
        finally:
            httpd.shutdown()


def answer(code, headers=None, body=b"", cut=None):
    def send(request):
        request.send_response_only(code)
        for name, value in {"Date": request.date_time_string(), "Content-Length": len(body), **(headers or {})}.items():
            if value is not None:
                request.send_header(name, value)
        request.end_headers()
        request.wfile.write(body[:cut])

    return send


def file(body=DATA, headers=None, *, cut=None, ranges=False, most=None):
    def send(request):
        wanted = re.match(r"bytes=(\d+)-", request.headers.get("Range", ""))
        all_headers = {"Accept-Ranges": "bytes" if ranges else None, **(headers or {})}
        if not (ranges and wanted):
            return answer(200, all_headers, body, cut)(request)
        start = int(wanted[1])
        part = body[start:][:most]
        all_headers["Content-Range"] = f"bytes {start}-{start + len(part) - 1}/{len(body)}"
        return answer(206, all_headers, part, cut)(request)

    return send


class Waits(threading.Event):
    """A stop signal that notes each wait instead of waiting."""

    def __init__(self):
        super().__init__()
        self.seconds = []

    def wait(self, timeout=None):
        self.seconds.append(timeout)
        return self.is_set()


def read(url, stop=None, warnings=None, attributes=None, **options):
    content = Content(locate(url, options) if isinstance(url, str) else url)
    vars(content).update(attributes or {})
    if warnings is not None:
        content.warn = lambda *warning: warnings.append(warning)
    return b"".join(content.chunks(stop or Waits()))


def archive(**members):
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as writer:
        for name, data in members.items():
            writer.writestr(zipfile.ZipInfo(name), data)
    return packed.getvalue()


# --- Lost connections ---


@pytest.mark.parametrize("version", [{"ETag": '"1"'}, {"Last-Modified": OLD}])
def test_a_download_that_is_cut_again_and_again_continues_by_ranges(version):
    warnings = []
    with server(file(DATA, version, cut=40_000, ranges=True)) as (base, requests):
        assert read(f"{base}/a?sig={SECRET}", warnings=warnings) == DATA
    assert {request.headers["If-Range"] for request in requests[1:]} == {*version.values()}
    assert {event for event, _ in warnings} == {"source.retrying"}
    assert SECRET not in str(warnings)


def test_a_server_may_send_less_than_the_range_that_was_asked_for():
    tag = {"ETag": '"1"'}
    with server(file(DATA, tag, cut=10), file(DATA, tag, ranges=True, most=50_000)) as (base, _):
        assert read(f"{base}/a") == DATA


@pytest.mark.parametrize("version", [{}, {"ETag": '"1"'}, {"ETag": 'W/"1"'}, {"Last-Modified": OLD, "Date": OLD}])
def test_without_ranges_the_file_is_fetched_again_and_its_beginning_is_skipped(version):
    with server(file(DATA, version, cut=100_001), file(DATA, version)) as (base, requests):
        assert read(f"{base}/a") == DATA
    assert any("Range" in request.headers for request in requests) == (version == {"ETag": '"1"'})


@pytest.mark.parametrize("ranges", [False, True])
@pytest.mark.parametrize(
    ("before", "after", "body"),
    [
        ({"ETag": '"1"'}, {"ETag": '"2"'}, DATA[:-1] + b"x"),
        ({"Last-Modified": OLD}, {"Last-Modified": OLD.replace("2024", "2025")}, DATA[:-1] + b"x"),
        ({}, {}, b"x" + DATA[1:]),
        ({}, {}, DATA + b"x"),
        ({}, {"Content-Length": None}, DATA[:10]),
    ],
    ids=["etag", "date", "bytes", "longer", "shorter"],
)
def test_a_file_that_has_changed_meanwhile_is_refused(before, after, body, ranges):
    with (
        server(file(DATA, before, cut=1000, ranges=ranges), file(body, after, ranges=ranges)) as (base, _),
        pytest.raises(OSError, match="has changed on the server"),
    ):
        read(f"{base}/a")


def test_a_range_that_begins_elsewhere_is_not_spliced():
    tag = {"ETag": '"1"'}
    wrong = answer(206, {**tag, "Content-Range": f"bytes 5-{len(DATA) - 1}/{len(DATA)}"}, DATA[5:])
    with server(file(DATA, tag, cut=1000), wrong, file(DATA, tag)) as (base, _):
        assert read(f"{base}/a") == DATA


@pytest.mark.parametrize("version", [{}, {"ETag": '"1"'}])
def test_a_download_that_never_gets_further_gives_up(version):
    with server(file(DATA, version, cut=1000)) as (base, _), pytest.raises(OSError, match=r"after 1,000 bytes.*30 s"):
        read(f"{base}/a")


def test_a_packed_body_that_is_always_cut_in_its_header_gives_up():
    cut = file(gzip.compress(DATA), {"Content-Encoding": "gzip"}, cut=5)
    with server(cut) as (base, _), pytest.raises(OSError, match="did not help"):
        read(f"{base}/a")


def test_a_file_that_must_seek_is_continued_too():
    with (
        server(file(DATA, {"ETag": '"1"'}, cut=100_000, ranges=True)) as (base, _),
        Content(locate(f"{base}/a")).seekable(Waits()) as whole,
    ):
        assert whole.read() == DATA


@pytest.mark.parametrize("ranges", [False, True])
def test_the_members_of_an_archive_on_the_web_survive_failures(ranges):
    packed, tag = archive(a=DATA, b=b"2"), {"ETag": '"1"'}
    served = file(packed, tag, ranges=ranges, cut=100_000 if ranges else None)
    with server(answer(503), served) as (base, requests):
        members = locate(f"zip://*::{base}/a.zip?s=a%2Fb", {"http": {"headers": {"X-Key": SECRET}}}).find()
        assert [(str(each), read(each)) for each in members] == [
            (f"zip://a::{base}/a.zip", DATA),
            (f"zip://b::{base}/a.zip", b"2"),
        ]
    assert {(request.path, request.headers["X-Key"]) for request in requests} == {("/a.zip?s=a%2Fb", SECRET)}


@pytest.mark.parametrize("ranges", [False, True])
@pytest.mark.parametrize("mode", ["w", "w:gz"])
def test_a_tar_archive_on_the_web_is_read(mode, ranges):
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode=mode) as writer:
        for name, data in {"a": DATA, "b": b"2", "c": b"3"}.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            writer.addfile(member, io.BytesIO(data))
    with server(file(packed.getvalue(), {"ETag": '"1"'}, ranges=ranges)) as (base, _):
        assert [read(each) for each in locate(f"tar://*::{base}/all").find()] == [DATA, b"2", b"3"]


def test_an_archive_that_changes_between_two_ranges_is_refused():
    versions = [file(archive(a=DATA), {"ETag": f'"{n}"'}, ranges=True) for n in (1, 2)]
    with server(*versions) as (base, _), pytest.raises(OSError, match="has changed on the server"):
        read(f"zip://a::{base}/a.zip")


# --- Retries ---


@pytest.mark.parametrize("code", [429, 500, 502, 503, 504])
def test_an_error_that_may_pass_is_retried_and_reported(code):
    warnings = []
    with server(answer(code), answer(code), file()) as (base, _):
        assert read(f"{base}/a", warnings=warnings) == DATA
    assert warnings == [("source.retrying", f"{base}/a: the server answered {code}; trying again for up to 30 s")]


def test_retries_wait_ever_longer_and_end_after_the_stated_time():
    with socket.socket() as unheard:
        unheard.bind(("127.0.0.1", 0))
        with pytest.raises(OSError, match=r"no connection.*retry_seconds"):
            read(f"http://127.0.0.1:{unheard.getsockname()[1]}/a", stop := Waits(), retry_seconds=100)
    assert stop.seconds[:6] == sorted(stop.seconds[:6])
    assert sum(stop.seconds) == pytest.approx(100)


@pytest.mark.parametrize("asked", ["90", OLD.replace("00:00:00", "00:01:30")])
def test_retry_after_is_obeyed(asked):
    with server(answer(429, {"Retry-After": asked, "Date": OLD}), file()) as (base, _):
        assert read(f"{base}/a", stop := Waits()) == DATA
    assert stop.seconds == [90]


def test_a_server_that_asks_for_a_very_long_wait_fails_the_download_at_once():
    with server(answer(503, {"Retry-After": "86400"})) as (base, _), pytest.raises(OSError, match="wait 86,400 s"):
        read(f"{base}/a")


def test_closing_ends_the_wait_for_a_retry():
    stop = threading.Event()
    with server(answer(503, {"Retry-After": "200"})) as (base, _), pytest.raises(OSError, match="closed"):
        read(f"{base}/a", stop, attributes={"warn": lambda *_: stop.set()})


def test_closing_ends_the_wait_for_a_silent_server():
    stop, over = threading.Event(), threading.Event()
    with server(lambda _: (stop.set(), over.wait(50))) as (base, _):
        with pytest.raises(OSError, match="closed"):
            read(f"{base}/a", stop)
        over.set()


@pytest.mark.parametrize(("code", "words"), [(401, "credentials"), (403, "expired"), (404, "address"), (202, "202")])
def test_an_answer_that_will_not_pass_fails_at_once(code, words):
    with server(answer(code)) as (base, requests), pytest.raises(OSError, match=words):
        read(f"{base}/a?sig=1")
    assert len(requests) == 1


def test_retry_seconds_must_be_a_number():
    with pytest.raises(ValueError, match="retry_seconds"):
        locate("http://127.0.0.1/a", {"retry_seconds": "long"})


# --- Addresses, redirects and proxies ---


@pytest.mark.parametrize("target", ["/a%2Fb/%7e//c?s=a%2Fb%3a+c&n=UTF-8%27%27a&t=[1]|~", "/s%3D1/%41"])
def test_an_address_and_a_redirect_are_sent_byte_for_byte(target):
    with server(answer(302, {"Location": target}), file()) as (base, requests):
        assert read(base.replace("://", "://me:pw@") + target) == DATA
    assert [request.path for request in requests] == [target, target]
    assert {request.headers["Authorization"] for request in requests} == {"Basic bWU6cHc="}


def test_only_what_cannot_be_sent_is_escaped():
    with server(file()) as (base, requests):
        read(f"{base}/ä b/5%?s=a%2Fb c#part", params={"page": "2"})
    assert requests[0].path.replace("+", "%20").startswith("/%C3%A4%20b/5%25?s=a")
    assert requests[0].path.endswith("&page=2")


@pytest.mark.parametrize(
    ("user", "options"),
    [
        (f"me:{SECRET}@", {}),
        ("", {"headers": {"X-Key": SECRET}, "cookies": {"id": SECRET}, "params": {"key": SECRET}}),
        ("", {"client_kwargs": {"headers": {"Authorization": SECRET}, "cookies": {"id": SECRET}}}),
    ],
)
def test_credentials_do_not_follow_a_redirect_to_another_host(user, options):
    def has_credentials(request):
        return SECRET in f"{request.path}{request.headers}" or "Authorization" in request.headers

    with (
        server(answer(403)) as (other, abroad),
        server(answer(307, {"Location": f"{other}/b?s=t0ken"})) as (base, home),
        pytest.raises(PermissionError, match="redirects to 127") as caught,
    ):
        read(f"{base.replace('://', f'://{user}')}/a", **options)
    assert (has_credentials(home[0]), has_credentials(abroad[0])) == (True, False)
    assert not re.search(f"{SECRET}|t0ken", "".join(traceback.format_exception(caught.value)))


@pytest.mark.parametrize(("target", "words"), [("/a", "more than 10 times"), ("mailto:me", "not a web address")])
def test_a_redirect_that_leads_nowhere_is_refused(target, words):
    with server(answer(302, {"Location": target})) as (base, _), pytest.raises(OSError, match=words):
        read(f"{base}/a")


def test_the_proxy_variables_are_obeyed(monkeypatch):
    with server(file(b"direct")) as (base, _), server(file(b"proxied")) as (proxy, requests):
        monkeypatch.setenv("HTTP_PROXY", proxy.replace("://", "://me:pw@"))
        assert read(f"{base}/a?s=%2F") == b"proxied"
        assert (requests[0].path, requests[0].headers["Proxy-Authorization"]) == (f"{base}/a?s=%2F", "Basic bWU6cHc=")
        assert read(f"{base}/a", client_kwargs={"trust_env": False}) == b"direct"
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        assert read(f"{base}/a") == b"direct"


def test_a_proxy_that_refuses_a_tunnel_is_named_without_its_password(monkeypatch):
    with server(file()) as (base, _), server(file()) as (proxy, _):
        monkeypatch.setenv("HTTPS_PROXY", proxy.replace("://", f"://me:{SECRET}@"))
        with pytest.raises(OSError, match="the proxy answered 501") as caught:
            read(base.replace("http:", "https:"))
    assert SECRET not in "".join(traceback.format_exception(caught.value))


# --- What the body is ---


@pytest.mark.parametrize(
    ("coding", "body"),
    [("gzip", gzip.compress(DATA)), ("deflate", zlib.compress(DATA)), ("deflate", zlib.compress(DATA)[2:-4])],
    ids=["gzip", "deflate", "raw"],
)
def test_a_packed_body_is_unpacked_and_continued_and_fails_if_it_is_cut(coding, body):
    packed = {"Content-Encoding": coding, "ETag": '"1"'}
    with server(file(body, packed, cut=50_000, ranges=True)) as (base, _):
        assert read(f"{base}/a") == DATA
    with server(file(body[:-3], packed)) as (base, _), pytest.raises(OSError, match="cut off"):
        read(f"{base}/a")


def test_a_body_that_is_packed_anew_for_each_request_is_compared_unpacked():
    first, second = (gzip.compress(DATA, mtime=second) for second in (1, 2))
    packed = {"Content-Encoding": "gzip"}
    with server(file(first, packed, cut=50_000), file(second, packed)) as (base, _):
        assert read(f"{base}/a") == DATA


def test_a_cut_gzip_file_fails_also_without_a_length():
    with (
        server(file(gzip.compress(DATA), {"Content-Length": None}, cut=999)) as (base, _),
        pytest.raises(OSError, match="cut off"),
    ):
        read(f"{base}/a.gz")


@pytest.mark.parametrize(
    ("path", "answers", "wants_data"),
    [
        ("/a.txt", [file(PAGE, HTML)], False),
        ("/a.csv", [file(PAGE)], False),
        ("/export", [file(LOGIN, HTML)], False),
        ("/a.html", [answer(302, {"Location": "/sign-in"}), file(PAGE, HTML)], False),
        ("/export", [file(b"<script>go()</script>", HTML)], True),
    ],
)
def test_a_page_that_is_sent_instead_of_data_is_refused(path, answers, wants_data):
    with server(*answers) as (base, _), pytest.raises(ValueError, match="page, not a file of data; check the cred"):
        read(base + path, attributes={"wants_data": wants_data})


@pytest.mark.parametrize(
    ("path", "body", "options"),
    [
        ("/", PAGE, {}),
        ("/a.html", LOGIN, {}),
        ("/a.txt", LOGIN, {"headers": {"Accept": "text/html"}}),
        ("/a.csv", b"a,b\n", {}),
        ("/a.log", b"<34>Oct 11 22:14:15 host su: failed\n", {}),
    ],
)
def test_a_page_that_was_asked_for_and_data_that_is_called_html_are_read(path, body, options):
    with server(file(body, HTML)) as (base, _):
        assert read(base + path, **options) == body


@pytest.mark.parametrize(
    ("declared", "actual", "given", "warns"),
    [
        ("windows-1250", "cp1250", "utf-8", False),
        ("ISO-8859-1", "cp1252", "cp1252", False),
        ("UTF-8", "utf-8", "utf-8", False),
        ("utf-16", "utf-16", "utf-16", False),
        ("ISO-8859-1", "utf-8", "utf-8", True),
        ("utf-8", "cp1252", "cp1252", True),
        ("utf-8", "utf-16", "utf-16", True),
        ("nonsense", "cp1252", "cp1252", True),
    ],
)
def test_a_charset_is_obeyed_or_its_contradiction_is_reported(declared, actual, given, warns):
    text, warnings = "a\n" * 50_000 + "Škoda für\n", []
    with server(file(text.encode(actual), {"Content-Type": f'text/csv; charset="{declared}"'})) as (base, _):
        assert read(f"{base}/a", warnings=warnings, attributes={"guesses_encoding": True}) == text.encode(given)
        assert read(f"{base}/a", warnings=warnings) == text.encode(actual)
    assert [event for event, _ in warnings] == ["source.charset"] * warns


def test_a_text_that_does_not_fit_its_charset_is_refused():
    with (
        server(file(b"\x81\n", {"Content-Type": "text/csv; charset=shift_jis"})) as (base, _),
        pytest.raises(ValueError, match=r"not shift_jis.*encoding="),
    ):
        read(f"{base}/a", attributes={"guesses_encoding": True})


# --- Listings ---


def test_the_pages_of_folders_are_retried_and_a_failing_one_is_not_left_out():
    top = file(b'<a href="../">up</a> <a href="?C=N">sort</a> <a href="s/">s</a> <A HREF="/d/a.csv?s=1&amp;t=2">a</A>')
    with server(answer(503), top, file(b"<a href='b.csv'>b</a>")) as (base, requests):
        found = locate(f"{base}/d/**/*.csv").find()
        assert [(each.name, str(each)) for each in found] == [(n, f"{base}/d/{n}") for n in ("a.csv", "s/b.csv")]
        read(found[0])
        assert requests[-1].path == "/d/a.csv?s=1&t=2"
    with server(top, answer(403)) as (base, _), pytest.raises(PermissionError):
        locate(f"{base}/d/**/*.csv").find()


@pytest.fixture
def bucket(monkeypatch):
    """A store that, like those of clouds, answers from its last listing."""

    class Bucket(fsspec.AbstractFileSystem):
        protocol, files = "bucket", {}

        def ls(self, path, detail=True, **_):
            if (path := self._strip_protocol(path)) not in self.dircache:
                self.dircache[path] = [
                    {"name": name, "size": len(data), "type": "file"}
                    for name, data in self.files.items()
                    if self._parent(name) == path
                ]
            return self.dircache[path]

        def _open(self, path, *_, **__):
            return io.BytesIO(self.files[path][: self.info(path)["size"]])

    fsspec.register_implementation("bucket", Bucket, clobber=True)
    return Bucket


@pytest.mark.parametrize("is_kept", [False, True])
def test_a_bucket_is_seen_as_it_is_now(bucket, is_kept):
    bucket.async_impl, bucket.mirror_sync_methods, bucket.asynchronous = is_kept, False, False
    folder = locate("bucket://b/")
    for names in ("a", "ab"):
        bucket.files |= {f"b/{name}": names.encode() for name in names} | {"c/z.zip": archive(a=names.encode() * 99)}
        assert read("bucket://b/a") == names.encode()
        assert read("zip://a::bucket://c/z.zip") == names.encode() * 99
        assert [each.name for each in folder.find()] == list(names)


@pytest.mark.parametrize(
    ("path", "deep", "folder", "names"),
    [
        ("data [old]/", False, "data [old]/", ["a.csv", "b[1].csv"]),
        ("data [old]/", True, "data [old]/", ["a.csv", "b[1].csv", "s/c.csv"]),
        ("data [old]/*/*.csv", False, "data [old]/", ["s/c.csv"]),
        ("data [old]/b[1].csv", False, "data [old]/", ["b[1].csv"]),
        ("data [lo]/*.csv", False, "", ["data o/d.csv"]),
    ],
)
def test_a_name_with_brackets_is_a_pattern_only_if_nothing_has_that_name(monkeypatch, path, deep, folder, names):
    monkeypatch.setattr(MemoryFileSystem, "store", {})
    for name in ("data [old]/a.csv", "data [old]/b[1].csv", "data [old]/s/c.csv", "data o/d.csv"):
        MemoryFileSystem().pipe(f"/t/{name}", name.encode())
    found = locate(f"memory://t/{path}").find(deep=deep)
    assert [each.name for each in found] == names
    assert [(str(each), read(each).decode()) for each in found] == [
        (f"memory://t/{folder}{n}", folder + n) for n in names
    ]
