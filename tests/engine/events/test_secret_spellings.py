"""A secret is hidden however a program has quoted, escaped or encoded it."""

import html
import json
import re
import shlex
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Callable
from urllib.parse import quote, quote_plus

import pytest
from pydantic import BaseModel, SecretBytes, SecretStr

from streamweave_lab.config.secrets import MASK, Secrets


class Keys(BaseModel):
    keys: list[SecretStr | SecretBytes]


def hiding(*keys: str | bytes) -> Secrets:
    secrets = Secrets()
    secrets.learn(Keys(keys=[SecretStr(key) if isinstance(key, str) else SecretBytes(key) for key in keys]))
    return secrets


WRITERS: dict[str, Callable[[str], str]] = {
    "url": quote,
    "strict url": lambda text: quote(text, safe=""),
    "lax url": lambda text: quote(text, safe="+=&%"),
    "url in lower case": lambda text: re.sub("%..", lambda found: found[0].lower(), quote(text)),
    "url in a url": lambda text: quote(quote(text)),
    "form": quote_plus,
    "html": html.escape,
    "html text": lambda text: html.escape(text, quote=False),
    "shell": shlex.quote,
    "sql": lambda text: text.replace("'", "''"),
    "bytes": lambda text: repr(text.encode())[1:],
    "json": lambda text: json.dumps(text, ensure_ascii=False),
    "base64": lambda text: b64encode(text.encode()).decode(),
    "base64 for urls": lambda text: urlsafe_b64encode(text.encode()).decode().rstrip("="),
}


@pytest.mark.parametrize("secret", ["made/up+word=", 'it\'s <a> "sécret" & 100% \\ ???>>>', "%25%&amp;\\"])
@pytest.mark.parametrize("way", WRITERS)
def test_nothing_is_left_of_a_secret_in_another_spelling(secret: str, way: str) -> None:
    hidden = hiding(secret).hide(f"cannot use {WRITERS[way](secret)} here")
    assert re.fullmatch(rf"cannot use ['\"]?{re.escape(MASK)}['\"]? here", hidden)


@pytest.mark.parametrize("user", ["a", "ab", "abc"])
@pytest.mark.parametrize("rest", ["", ":more"])
def test_a_password_is_hidden_wherever_it_is_in_base64(user: str, rest: str) -> None:
    header = b64encode(f"{user}:made-up-word{rest}".encode()).decode()
    before, after = hiding("made-up-word").hide(header).split(MASK)
    assert len(before) * 6 < (len(user) + 2) * 8
    assert len(after.rstrip("=")) * 6 < (len(rest) + 2) * 8


def test_bytes_that_are_no_text_are_hidden() -> None:
    key = b"\xff\x00key\xfe"
    assert hiding(key).hide(f"{quote(key)} {b64encode(key).decode()} {key!r}") == f"{MASK} {MASK} b'{MASK}'"


def test_a_secret_that_contains_another_is_hidden_whole() -> None:
    assert hiding("word", "word/and/more").hide("word%2Fand%2Fmore") == MASK


def test_a_text_that_nearly_has_a_secret_everywhere_is_searched_to_its_end() -> None:
    text = "%25&amp;" * 20_000
    assert hiding("%&" * 30 + "x").hide(text) == text
