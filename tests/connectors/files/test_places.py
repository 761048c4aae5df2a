"""Bytes come unpacked from any place, and credentials stay out of names and errors."""

import bz2
import gzip
import lzma
import os
import random
import ssl
import subprocess
import sys
import tarfile
import threading
import traceback

import pytest
from pydantic import SecretStr

from streamweave_lab.connector_base.read_ahead import ReadAhead
from streamweave_lab.connectors.files.compression import CHUNK_BYTES, recognise, unpack
from streamweave_lab.connectors.files.file_kinds import binary_format
from streamweave_lab.connectors.files.places import Content, locate
from streamweave_lab.connectors.files.urls import Url
from tests.connectors.packed_and_served import serving, zipped

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

DATA = random.Random(1).randbytes(90_000) + b"line\n" * 60_000
STREAMS = [gzip.compress, bz2.compress, lzma.compress, zstd.compress]
SECRET = "hunter22"


def read(path, **options):
    pieces = list(Content(path if isinstance(path, Url) else locate(path, options)).chunks(threading.Event()))
    assert all(0 < len(piece) <= CHUNK_BYTES for piece in pieces)
    return b"".join(pieces)


@pytest.mark.parametrize("pack", [*STREAMS, zipped])
def test_compression_is_recognised_by_content_and_a_cut_file_is_refused(tmp_path, pack):
    (path := tmp_path / "data").write_bytes(pack(DATA))
    assert read(path) == DATA
    path.write_bytes(path.read_bytes()[:-5])
    with pytest.raises(OSError, match="cut off"):
        read(path)


@pytest.mark.parametrize("pack", STREAMS)
@pytest.mark.parametrize("size", [1, 1000])
def test_all_members_are_read_and_other_bytes_after_them_are_refused(pack, size):
    data = pack(b"a" * 200_000) + pack(b"") + bytes(4) + pack(b"b")
    kind, pieces = recognise(data[at : at + size] for at in range(0, len(data), size))
    assert b"".join(unpack(pieces, kind, "x")) == b"a" * 200_000 + b"b"
    with pytest.raises(OSError, match="damaged"):
        list(unpack(iter([data + b"a line that was appended\n"]), kind, "x"))


@pytest.mark.parametrize("text", [b"", b"P", b"BZh9 is a name\n"])
def test_text_in_the_home_folder_is_read_as_it_is(tmp_path, monkeypatch, text):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "a b").write_bytes(text)
    assert read("~/a b") == read((tmp_path / "a b").as_uri()) == text


def test_a_zip_with_several_files_is_refused_with_paths_that_work(tmp_path):
    (path := tmp_path / "a.zip").write_bytes(zipped(b"x", ["a.csv", "d/b.csv", "__MACOSX/._a.csv"]))
    with pytest.raises(ValueError, match="has 2 files") as caught:
        read(path)
    one, every = str(caught.value).split('"')[1::2]
    assert read(one) == b"x"
    assert [(str(file), read(file)) for file in locate(every).find()] == [(one, b"x"), (f"zip://d/b.csv::{path}", b"x")]


def test_a_named_pipe_gives_each_line_at_once_and_ends_with_its_writer(tmp_path):
    os.mkfifo(path := tmp_path / "pipe")
    reader = ReadAhead(Content(path).chunks)
    assert (reader.take(), reader.ended) == (None, False)
    with path.open("wb", buffering=0) as pipe:
        pipe.write(b"a\n")
        assert reader.take(60) == b"a\n"
    assert (reader.take(60), reader.ended) == (None, True)


def test_closing_ends_the_thread_of_a_pipe_without_a_writer(tmp_path):
    os.mkfifo(path := tmp_path / "pipe")
    reader = ReadAhead(Content(path).chunks)
    reader.close()
    reader._thread.join(60)
    assert not reader._thread.is_alive()


def test_standard_input_is_unpacked_and_stays_open(monkeypatch):
    out, into = os.pipe()
    os.write(into, zipped(b"a\n"))
    os.close(into)
    with os.fdopen(out) as stdin:
        monkeypatch.setattr(sys, "stdin", stdin)
        assert (read("-"), stdin.read()) == (b"a\n", "")


def test_reading_ahead_is_bounded_and_an_error_comes_after_the_values():
    made = []

    def produce(stop):
        for number in range(50):
            made.append(number)
            yield number
        raise OSError("lost")

    reader = ReadAhead(produce, most=3)
    for number in range(50):
        assert len(made) <= number + 3
        assert reader.take(60) == number
    with pytest.raises(OSError, match="lost"):
        reader.take(60)


@pytest.mark.systems
def test_https_needs_no_ranges_keeps_a_signature_and_checks_the_certificate(tmp_path):
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=t"
    command += " -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    with serving({"/a?sig=a%2Fb": zipped(DATA)}, tls) as host:
        assert read(f"https://{host}/a?sig=a%2Fb", ssl=ssl.create_default_context(cafile=tmp_path / "cert")) == DATA
        with pytest.raises(OSError, match="certificate"):
            read(f"https://{host}/a")


def test_storage_options_may_have_the_secrets_of_a_configuration():
    with serving({SECRET: b"x"}) as host:
        assert read(f"http://{host}/a", headers={"X-Key": SecretStr(SECRET)}) == b"x"


@pytest.mark.parametrize(("answer", "words"), [(404, "no file"), (403, "credentials"), (500, "500"), (b"cut", "read")])
def test_a_failed_download_is_named_without_credentials(answer, words):
    with serving({f"/a?sig={SECRET}": answer}, missing=5) as host, pytest.raises(OSError, match=words) as caught:
        read(f"http://me:{SECRET}@{host}/a?sig={SECRET}", retry_seconds=0)
    assert f"http://{host}/a" in str(caught.value)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("s3://key:a/b?c@bucket/a?.csv", "s3://bucket/a?.csv"),
        ("https://me:p@ss@host:80/v@1/a b?token", "https://host:80/v@1/a b"),
        ("https://host:80/a?mail=a@b&sig=c", "https://host:80/a"),
        ("zip://*.csv::https://me:pw@host/a.zip?sig=1", "zip://*.csv::https://host/a.zip"),
        ("az://box/a?sig=1", "az://box/a"),
    ],
)
def test_the_text_of_a_url_has_no_user_and_no_query(text, shown):
    assert str(Url(text)) == shown


def test_an_unknown_scheme_is_refused():
    with pytest.raises(ValueError, match="spelling"):
        locate("htps://host/a")


def test_a_pattern_finds_the_links_of_a_web_folder():
    page = b'<a href="b.csv">b</a> <a href="a.csv">a</a> <a href="c.txt">c</a>'
    with serving({"/d/": page, "/d/a.csv": b"1", "/d/b.csv": b"2"}) as host:
        files = locate(f"http://me:{SECRET}@{host}/d/*.csv").find()
        assert [(file.name, read(file)) for file in files] == [("a.csv", b"1"), ("b.csv", b"2")]
    assert str(files[0]) == f"http://{host}/d/a.csv"


@pytest.mark.parametrize("folder", ["d", "."])
def test_a_tar_archive_is_named_with_a_path_that_works(tmp_path, folder):
    (tmp_path / "a").write_bytes(b"x")
    with tarfile.open(path := tmp_path / "a.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "a", f"{folder}/a")
    prefix = binary_format(read(path)).split('"')[1]
    assert [read(file) for file in locate(f"{prefix}{path}").find()] == [b"x"]
