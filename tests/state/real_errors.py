"""Exceptions that are hard to store: real ones of libraries, from a server on loopback, and odd ones of users.

`SECRET` is in the request or the attributes of many, and in the text of none.
"""

import asyncio
import json
import socket
import subprocess
import threading
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import aiohttp
import httpx
import pydantic
import requests
import yaml

SECRET = "hush-4711"
LOGIN = {"Authorization": f"Bearer {SECRET}", "X-Key": SECRET}


class _Refusing(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(403)
        self.send_header("Set-Cookie", f"session={SECRET}")
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"no")

    def log_message(self, *_):
        pass


@contextmanager
def _refusing_server():
    with HTTPServer(("127.0.0.1", 0), _Refusing) as server:
        thread = threading.Thread(target=server.handle_request, daemon=True)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/label"


@contextmanager
def _server_that_does_not_listen():
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}/label"


def _httpx(url):
    with httpx.Client(trust_env=False, verify=False) as client:  # loading certificates takes long
        client.get(url, headers=LOGIN).raise_for_status()


def _requests(url, read=requests.Response.raise_for_status):
    with requests.Session() as session:
        session.trust_env = False
        read(session.get(url, headers=LOGIN, timeout=10))


def _aiohttp(url):
    async def get():
        async with aiohttp.ClientSession(raise_for_status=True) as session, session.get(url, headers=LOGIN):
            pass

    with ThreadPoolExecutor(1) as pool:  # this thread may have an event loop
        pool.submit(asyncio.run, get()).result()


def _urllib(url):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        opener.open(urllib.request.Request(f"{url}?key={SECRET}", headers=LOGIN))
    except urllib.error.HTTPError as error:
        error.close()
        raise


def _asking(server, ask, *more):
    def fail():
        with server() as url:
            ask(url, *more)

    return fail


class Order(pydantic.BaseModel):
    id: int
    price: float

    @pydantic.field_validator("price")
    @classmethod
    def _is_positive(cls, price):
        raise ValueError(f"{{{price}}} is no price")


class KeywordError(LookupError):
    def __init__(self, *, status, headers):
        super().__init__()
        self.status, self.headers = status, headers

    def __str__(self):
        return f"{self.status}, with {len(self.headers)} fields"


class DiscreetError(Exception):
    def __str__(self):
        return self.args[0].partition("?")[0]


class DoublingError(Exception):
    def __init__(self, text):
        super().__init__(f"refused: {text}")


class SpeechlessError(Exception):
    def __str__(self):
        raise RuntimeError


class SlottedError(Exception):
    __slots__ = ("code",)

    def __init__(self):
        self.code = 7

    def __str__(self):
        return f"code {self.code}"


class FinalError(SlottedError):
    def __init_subclass__(cls):
        raise TypeError


@dataclass(frozen=True)
class FrozenError(Exception):
    status: int
    password: str = SECRET

    def __repr__(self):
        return f"FrozenError({self.status})"


def _local():
    class LocalError(ValueError):
        pass

    return LocalError("of a function")


def _having(error, **attributes):
    vars(error).update(attributes)
    return error


def _cycles():
    errors = [ValueError(f"number {n}") for n in range(12)]
    for each in errors:
        _having(each, me=each, all=errors, loop=[])
    errors[0].loop.append(errors[0].loop)
    return errors[0]


_MAKERS = {
    "httpx status": _asking(_refusing_server, _httpx),
    "httpx connect": _asking(_server_that_does_not_listen, _httpx),
    "requests status": _asking(_refusing_server, _requests),
    "requests connect": _asking(_server_that_does_not_listen, _requests),
    "requests json": _asking(_refusing_server, _requests, requests.Response.json),
    "aiohttp status": _asking(_refusing_server, _aiohttp),
    "aiohttp connect": _asking(_server_that_does_not_listen, _aiohttp),
    "urllib status": _asking(_refusing_server, _urllib),
    "urllib connect": _asking(_server_that_does_not_listen, _urllib),
    "yaml scanner": lambda: yaml.safe_load(f"a: b: c\n\n\npassword: {SECRET}"),
    "yaml reader": lambda: yaml.safe_load("a: \x00"),
    "pydantic": lambda: Order(id="x", price=-1),
    "json": lambda: json.loads(f'{{"access_token": "{SECRET}",'),
    "os": lambda: Path("/no such folder/a.csv").read_text(),
    "os with a path": lambda: FileNotFoundError(2, "not there", Path("a.csv")),
    "unicode": lambda: b"caf\xe9!".decode(),
    "huge unicode": lambda: (b"a" * 1_000_000 + b"\xff").decode(),
    "process": lambda: subprocess.CalledProcessError(1, ["sync"], stderr=f"token={SECRET}"),
    "group": lambda: ExceptionGroup(
        "three", [real_error("aiohttp status"), _local(), ExceptionGroup("in", [OSError()])]
    ),
    "wrapped": lambda: RuntimeError(real_error("aiohttp status")),
    "local": _local,
    "keywords": lambda: KeywordError(status=403, headers=LOGIN),
    "discreet": lambda: DiscreetError(f"https://shop.example/?key={SECRET}"),
    "doubling": lambda: DoublingError("twice"),
    "speechless": lambda: SpeechlessError(1),
    "slots": SlottedError,
    "final": FinalError,
    "frozen": lambda: FrozenError(403),
    "cycles": _cycles,
    "huge": lambda: _having(ValueError("large"), body="x" * 5_000_000, line=3),
    "object": lambda: KeyError(threading.Lock()),
    "surrogate": lambda: _having(ValueError("\udc80"), lock=threading.Lock()),
    "exit": lambda: SystemExit(3),
}
NAMES = [*_MAKERS]


@cache
def real_error(name):
    """Return the exception with this name."""
    try:
        return _MAKERS[name]()
    except Exception as error:
        return error


def fail(name):
    """Raise the exception with this name."""
    raise real_error(name)


def text_of(error):
    """Return the name of an error's class, and its text."""
    try:
        return type(error).__name__, str(error)
    except RuntimeError:
        return type(error).__name__, None
