"""Text sources read any place, compression, width of characters and line end."""

import bz2
import gzip
import lzma
import os
import subprocess
import sys
import threading
import zipfile
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors import Lines
from streamweave_lab.connectors.files.read import text_file
from streamweave_lab.errors import GraphError
from streamweave_lab.testing import check_source


def take(drive, count):
    items = []
    while len(items) < count:
        answer = drive.node.poll(count - len(items))
        assert answer is not sw.END
        items += answer if isinstance(answer, list) else []
    return items


@pytest.mark.one_case_in(5)
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_any_encoding_and_line_end_is_read_and_resumed(tmp_path, monkeypatch, encoding, end):
    monkeypatch.setattr(text_file, "CHUNK_BYTES", 1001)
    lines = [f"{n} \u0a0a\u0100\u0a0a 😀" * 100 for n in range(30)]  # their bytes look like line ends
    (tmp_path / "a").write_bytes(("\ufeff" + end.join(lines)).encode(encoding))
    assert check_source(lambda: Lines("lines", tmp_path / "a"), longest_poll=60) == lines


def test_a_damaged_line_in_utf_16_is_refused(tmp_path, polled):
    (tmp_path / "a").write_bytes("a\n\ud800b\nc\n".encode("utf-16", "surrogatepass"))
    drive = polled(Lines("lines", tmp_path / "a", encoding="utf-16"))
    assert (drive.to_end(), len(drive.failures)) == (["a", "c"], 1)


def test_compression_is_recognised_by_content_in_the_home_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    for name, module in {"a": gzip, "b": bz2, "c": lzma}.items():
        (tmp_path / name).write_bytes(module.compress(name.encode()))
    with zipfile.ZipFile(tmp_path / "d", "w") as archive:
        archive.writestr("inner", "d")
    (tmp_path / "e.gz").write_text("e")
    assert check_source(lambda: Lines("lines", "~/*"), longest_poll=60) == list("abcde")


def test_a_url_is_read_and_resumed_but_not_followed(tmp_path, polled):
    lines = [str(n) for n in range(50_000)]
    (tmp_path / "a").write_bytes(gzip.compress("\n".join(lines).encode()))
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            source = Lines("lines", f"http://127.0.0.1:{server.server_port}/a?token=hush")
            before, after = polled(source), polled(source)
            first = take(before, 30_000)
            after.node.restore(before.node.snapshot())
            before.node.closed()
            assert first + after.to_end() == lines
        finally:
            server.shutdown()
    assert "hush" not in f"{source.path} {after.node.snapshot()}"
    with pytest.raises(GraphError, match="follow="):
        Lines("lines", source.path, follow=True)


def test_the_files_of_a_url_pattern_are_divided_among_shards(tmp_path):
    with zipfile.ZipFile(tmp_path / "a.zip", "w") as archive:
        for name in "abcde":
            archive.writestr(name, name)
    graph = sw.Graph("zip", Lines("lines", f"zip://*::{tmp_path}/a.zip") >> sw.Collect("all"))
    assert sorted(graph.run_to_end(shards=2)["all"].items) == list("abcde")


def test_a_dash_is_standard_input():
    program = (
        "import streamweave_lab as sw; from streamweave_lab.connectors import Lines;"
        "print(*sw.Graph('g', Lines('in', '-') >> sw.Collect('all')).run_to_end()['all'].items)"
    )
    assert (
        subprocess.check_output([sys.executable, "-c", program], input=gzip.compress(b"a\nb"), timeout=120) == b"a b\n"
    )


def test_a_followed_pipe_waits_for_writers_and_reports_lines_that_it_did_not_send(tmp_path, polled):
    os.mkfifo(pipe := tmp_path / "pipe")
    drive = polled(Lines("lines", pipe, follow=True))
    assert drive.now() == []
    for text in ("a\n", "b\nc\n"):
        pipe.write_text(text)
        assert take(drive, 1) == [text[0]]
    drive.node.closed()
    assert [event for event, _, _ in drive.events] == ["source.lines_lost"]
