"""Who is let in, and what is said where something is wrong: one sentence, without the token."""

from __future__ import annotations

import asyncio
import logging
import random
import socket
import subprocess
import sys
import traceback
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import httpx
import pytest

from streamweave_lab.errors import NotAllowedError, UnreachableError
from streamweave_lab.http.client.client import Bearer, HttpClient, address, bearer, trusted
from streamweave_lab.http.client.remote_run import attach
from tests.http.helpers import TOKEN, Process, Speed, running
from tests.messages import mentions, wording
from tests.waiting import until, wait_until

WRONG = "another-token-that-is-wrong"


def sent(given: Bearer) -> str:
    return next(given.auth_flow(httpx.Request("GET", "http://here"))).headers.get("authorization", "none")


def test_the_token_comes_from_the_argument_a_file_or_the_environment(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("from-file\n")
    both = {"STREAMWEAVE_TOKEN_FILE": str(file), "STREAMWEAVE_TOKEN": "from-environment"}
    assert sent(bearer("given", file, both)) == "Bearer given"
    assert sent(bearer(None, file, {})) == "Bearer from-file"
    assert sent(bearer(None, None, both)) == "Bearer from-file"
    assert sent(bearer(None, None, {"STREAMWEAVE_TOKEN": "from-environment"})) == "Bearer from-environment"
    assert sent(bearer(None, None, {})) == "none"


@pytest.mark.parametrize("text", ["", " ", "two words", "a\nb", "schlüssel"])
def test_what_cannot_be_a_token_is_refused_without_being_repeated(text: str) -> None:
    with pytest.raises(NotAllowedError, match=wording("not a token")):
        bearer(text, None)


@pytest.mark.parametrize(
    ("url", "said"),
    [
        (8080, wording("how an address looks")),
        ("ftp://127.0.0.1", wording("not the address of a run")),
        ("", wording("not the address of a run")),
        ("http://me:secret@127.0.0.1", wording("has no user, no password and no query")),
        ("http://127.0.0.1/?token=secret", wording("has no user, no password and no query")),
        ("http://127.0.0.1:port", wording("an address begins with http")),
    ],
)
def test_an_address_that_is_none_is_refused_without_its_secrets(url: str, said: str) -> None:
    with pytest.raises(ValueError, match=said) as caught:
        address(url)
    assert "secret" not in str(caught.value)


def test_an_address_may_have_a_path_and_a_slash_at_its_end() -> None:
    assert address(" https://example.org:8443/runs/flights/ ") == "https://example.org:8443/runs/flights"


def test_an_address_without_a_scheme_is_that_of_http() -> None:
    assert address("localhost:8080") == "http://localhost:8080"


def test_each_thing_that_is_wrong_is_one_sentence(process: Process) -> None:
    def said(error: type[Exception], url: str, token: str | None = TOKEN) -> str:
        with pytest.raises(error) as caught:
            attach(url, token)
        assert type(caught.value) is error
        return str(caught.value)

    url = process.url
    assert said(NotAllowedError, url, WRONG) == wording("the run refuses the token", url=url)
    assert mentions(said(NotAllowedError, url, None), "the run wants a token", url=url)
    secure = url.replace("http", "https")
    assert said(UnreachableError, secure) == wording("the server does not speak TLS", secure=secure)
    assert said(UnreachableError, url + "/nowhere") == wording("not a run, at another path", url=url)
    process.kill()
    assert said(UnreachableError, url) == wording("no process listens there", url=url)


def test_what_answers_and_is_no_run_is_named(tmp_path: Path) -> None:
    served = subprocess.Popen(
        ["python3", "-u", "-m", "http.server", "0", "--bind", "127.0.0.1"], cwd=tmp_path,
        stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
    )  # fmt: skip
    assert served.stdout is not None
    port = served.stdout.readline().split("port ")[1].split()[0]
    with pytest.raises(UnreachableError, match=wording("not a run but a 404 page")):
        attach(f"http://127.0.0.1:{port}", TOKEN)
    served.kill()
    served.wait()
    served.stdout.close()


@pytest.mark.systems
def test_a_certificate_of_its_own_is_trusted_when_it_is_named(tmp_path: Path) -> None:
    pem, made = tmp_path / "server.pem", tmp_path / "certificate.pem"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
         "-subj", "/CN=here", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", str(pem), "-out", str(made)],
        check=True, capture_output=True,
    )  # fmt: skip
    pem.write_text(pem.read_text() + made.read_text())
    served = Process(tmp_path)
    served.certificate = str(pem)
    served.start()
    assert served.url.startswith("https://")
    with pytest.raises(UnreachableError, match=wording("a self-signed certificate")):
        served.attach()
    assert served.attach(verify=made).status().graph == "ticking"
    assert served.attach(verify=trusted(made)).status().graph == "ticking"
    with pytest.raises(UnreachableError, match=wording("https for TLS")):
        attach(served.url.replace("https", "http"), TOKEN)
    with pytest.raises(ValueError, match=wording("nothing.pem is missing")):
        served.attach(verify=tmp_path / "nothing.pem")
    with pytest.raises(ValueError, match=wording("not a certificate")):
        served.attach(verify=served.token_file)
    served.kill()


@pytest.mark.long
def test_a_token_file_that_is_given_a_new_token_is_read_again(process: Process, tmp_path: Path) -> None:
    run = attach(process.url, token_file=process.token_file)
    process.kill()
    process.token_file.write_text("a-new-token-for-the-next-process")
    process.start()
    wait_until(lambda: run.status().stale_seconds is None and run.status().events[0].event != "run.stopped")
    assert run.ask("pause").result(30) is None


def test_of_two_requests_that_are_refused_at_once_both_are_sent_again_with_the_new_token(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("old")
    given = bearer(None, file, {})
    requests = [httpx.Request("GET", "http://here") for _ in range(2)]
    flows = [given.auth_flow(request) for request in requests]
    for flow in flows:
        next(flow)
    file.write_text("new")
    for flow in flows:
        assert flow.send(httpx.Response(401)).headers["authorization"] == "Bearer new"


def test_the_token_is_nowhere_to_be_seen(process: Process, caplog: Any) -> None:
    caplog.set_level(logging.DEBUG)
    run = process.attach()
    seen = [repr(run), str(run.status()), run.status().model_dump_json(), str(run._repr_mimebundle_()), repr(vars(run))]
    try:
        run.ask("resume").result(30)
    except Exception as error:
        seen.append("".join(traceback.TracebackException.from_exception(error, capture_locals=True).format()))
    try:
        attach(process.url, WRONG)
    except NotAllowedError as error:
        seen.append("".join(traceback.TracebackException(*_shown(error), capture_locals=True).format()))
    process.kill()
    wait_until(lambda: run.status().stale_seconds)
    seen += [str(run.status()), *run.status().reasons, str(run.explain()), caplog.text]
    assert len(caplog.records) > 0
    assert not [text for text in seen if TOKEN in text or WRONG in text.replace("WRONG", "")]


def test_a_run_that_does_not_answer_leaves_the_users_random_numbers_alone() -> None:
    with running("quiet", Speed()) as local:
        with local.serve() as server:
            run = attach(server.url, server.token)
            before = random.getstate()
        wait_until(lambda: run._poller._failures_in_a_row > 1)  # the pause after the first failure has been drawn
        run.detach()
        assert random.getstate() == before


def _shown(error: BaseException) -> tuple[Any, Any, Any]:
    """Without the frame of this test, whose own variables have it."""
    return type(error), error, error.__traceback__ and error.__traceback__.tb_next


@pytest.mark.systems
def test_without_httpx_it_says_what_to_install(shared: Process) -> None:
    script = (
        "import sys; sys.modules['httpx'] = None\n"
        "import streamweave_lab as sw\n"
        f"try: sw.attach({shared.url!r})\n"
        "except sw.errors.MissingExtraError as error: print(error)"
    )
    told = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert told.stdout == wording("attach() needs the extra remote")


def test_an_unknown_host_is_named_whatever_the_system_says(monkeypatch: pytest.MonkeyPatch) -> None:
    def unknown(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Zyx")

    monkeypatch.setattr(socket, "getaddrinfo", unknown)
    with pytest.raises(UnreachableError, match=wording("there is no such host")):
        attach("http://run.invalid", TOKEN)


@pytest.mark.parametrize("turns", range(1, 12))
def test_a_client_that_is_closed_while_it_connects_leaves_no_connection_open(turns: int) -> None:
    async def main() -> None:
        hung_up = asyncio.Event()

        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with closing(writer), suppress(OSError):
                while await reader.read(10_000):
                    writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}")
            hung_up.set()

        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            client = HttpClient(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", Bearer(None), True)
            request = asyncio.create_task(client.get("/status"))
            for _ in range(turns):
                await asyncio.sleep(0)
            await client.close()
            with suppress(UnreachableError):
                await request
            await until(hung_up.is_set)

    asyncio.run(main())
