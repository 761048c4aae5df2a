"""Which undeclared secrets are masked in a text, and which harmless values stay."""

import base64
from urllib.parse import quote, quote_plus

import pytest

from streamweave_lab.helpers.masking import hiding
from streamweave_lab.helpers.masking.hiding import MASK, environment_secrets_in, hide_undeclared
from streamweave_lab.helpers.showing import show

KEY = "made/up+5f2c9a71d04b="


@pytest.fixture(autouse=True)
def _nothing_remembered(monkeypatch):
    for name, empty in (("variables", {}), ("spellings", {}), ("longest_first", ())):
        monkeypatch.setattr(hiding._Environment, name, empty)


@pytest.mark.parametrize(
    "text",
    [
        *(f"for url 'https://a.test/b?c=1&{name}=@@&d=2'" for name in ("key", "sig", "X-Amz-Signature", "apiKey")),
        *(f"GET /b?{name}=@@ failed" for name in ("api_key", "token", "access_token", "client_secret", "password")),
        "(with url: /b?appid=@@)",
        "<a href='/b?c=1&amp;key=@@'>",
        "/login?next=https://a.test/?key=@@",
        "/login?next=%2Fb%3Fapi_key%3D@@",
        "postgresql://ada:@@@db:5432/shop",
        "https://ada:@@@a.test/b?mail=ada@b.test",
        "redis://:@@@db, and ada@a.test",
        "'postgresql://ada:@@…",
        "host=db password=@@ user=ada",
        "Server=db;Password=@@",
        "headers={'Authorization': 'Bearer @@', 'X-Api-Key': '@@'}",
        "\x1b[33m'/b?key=@@\x1b[39m",
    ],
)
def test_a_secret_in_an_address_or_header_is_masked_and_the_rest_stays(text):
    hidden = hide_undeclared(text.replace("@@", "made-up-5f2c9a71d04b"))
    assert hidden == text.replace("@@", MASK) == hide_undeclared(hidden)


@pytest.mark.parametrize(
    "text",
    [
        "https://a.test/b?sort_key=name&max_tokens=1000&page_token=abc123&monkey=1&keyword=tea&key=",
        "http://a.test:8080/ada@b.test",
        "http://a.test:80…",
        "http://[::1]:80/a@b",
        '{"a":"http://a.test:x","b":"ada@b.test"}',
        'get(f"{url}?key={keys[0]}&token={token}", "?key=" + key, "?key=%s", "?key=$KEY")',
        "connect(host=host, password=password, key=len)",
        "Authorization: is missing",
    ],
)
def test_a_harmless_text_stays(text):
    assert hide_undeclared(text) == text


@pytest.mark.parametrize(
    "name",
    ["OPENAI_API_KEY", "MAPS_KEY", "HF_TOKEN", "PGPASSWORD", "AWS_SECRET_ACCESS_KEY", "GITHUB_PAT", "key_eu"],
)
def test_a_variable_is_masked_in_each_spelling_from_the_moment_it_is_set_and_also_afterwards(monkeypatch, name):
    assert hide_undeclared(KEY) == KEY
    monkeypatch.setenv(name, f"{KEY}\n")
    for spelt in (KEY, quote(KEY), quote_plus(KEY), base64.b64encode(KEY.encode()).decode()):
        assert hide_undeclared(f"/a/{spelt}/b") == f"/a/{MASK}/b"
    monkeypatch.setenv(name, "another-one")
    assert hide_undeclared(KEY) == MASK


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("DATABASE_URL", "postgresql://ada:@@@db/shop"),
        ("FEED", "https://a.test/b?key=@@"),
        ("SLACK_WEBHOOK_URL", "https://a.test/services/T1/@@"),
    ],
)
def test_of_an_address_in_a_variable_only_the_secret_is_masked(monkeypatch, name, value):
    monkeypatch.setenv(name, value.replace("@@", "5f2c9a71d04b"))
    assert hide_undeclared("ada at a.test has 5f2c9a71d04b") == f"ada at a.test has {MASK}"


@pytest.mark.parametrize(
    "line",
    [
        "PWD=/home/ada/gone",
        "OLDPWD=/home/ada/gone",
        "TOKENIZERS_PARALLELISM=false",
        "MAX_TOKENS=1000",
        "COST_PER_TOKEN=0.0000015",
        "SSH_AUTH_SOCK=/tmp/ssh-a1b2c3d4e5f6/agent.1234",
        "TLS_KEY_FILE=/run/a1b2c3d4e5f6",
        "GOOGLE_APPLICATION_CREDENTIALS=/etc/shop/login.json",
        "TOKEN_URL=https://a.test/a1b2c3d4e5f6",
        "SORT_KEY=address_line_1",
        "API_KEY=none",
        "API_KEY=",
        "POSTGRES_PASSWORD=postgres",
    ],
)
def test_a_harmless_variable_stays(monkeypatch, line):
    monkeypatch.setenv(*line.split("="))
    text = line.replace("=", " is ")
    assert hide_undeclared(text) == text


def test_the_beginning_of_a_secret_is_masked_where_a_text_is_cut(monkeypatch):
    monkeypatch.setenv("API_KEY", KEY)
    assert [limit for limit in range(20, 50) if KEY[:6] in hide_undeclared(show(ValueError(KEY), limit))] == []


def test_only_so_many_former_values_are_kept(monkeypatch):
    monkeypatch.setattr(hiding, "_MOST_FORMER", 2)
    tokens = [f"made-up-{number}" for number in range(4)]
    for token in tokens:
        monkeypatch.setenv("SHOP_TOKEN", token)
        hide_undeclared("")
    assert list(map(hide_undeclared, tokens)) == [tokens[0], MASK, MASK, MASK]


def test_a_worker_is_told_only_the_secrets_that_its_job_contains(monkeypatch):
    monkeypatch.setenv("API_KEY", KEY)
    monkeypatch.setenv("OTHER_TOKEN", "made-up-too")
    assert environment_secrets_in(f"a job with {KEY}".encode()) == (KEY,)


@pytest.mark.systems
@pytest.mark.parametrize("part", ["a", "://", "://a:", "?", "&a", "?key=", "?key=.", "%26", "-token:", KEY[:6], ";=<"])
def test_a_long_text_of_beginnings_is_searched_to_its_end(monkeypatch, part):
    monkeypatch.setenv("API_KEY", KEY)
    assert hide_undeclared(f"{part * 50_000} … /b?key=abc").endswith(MASK)  # a quadratic search would take minutes
