"""Secrets are recognised by name and in texts, and ordinary settings are not taken for them."""

import pytest

from streamweave_lab.config.secrets import MASK, Secrets
from streamweave_lab.engine.questions.settings import setting_text
from streamweave_lab.helpers.masking.undeclared_secrets import holds_secret, is_secret_name, may_be_secret

RANDOM = "a1B2c3D4e5F6g7H8i9J0k1L2"


def test_the_end_of_a_name_says_whether_it_is_that_of_a_secret():
    secret = "password PGPASSWORD DB_PASS api_key X-Api-Key accessToken Authorization client.secret API_KEY_PROD"
    other = "key max_tokens token_url password_file author first_pass page_token eos_token client.rack secretary"
    assert list(filter(is_secret_name, f"{secret} {other}".split())) == secret.split()


@pytest.mark.parametrize(
    "text",
    [
        "redis://:pw@cache",
        "postgresql://me:p/w?@db/shop",
        "postgresql://me@corp:1234@db/shop",
        "host=db password=pw",
        "host = db password = 'p w'",
        "Server=db;Uid=me;Pwd=pw;",
        "Endpoint=sb://bus.example/;SharedAccessKey=abc=",
        "me:pw@tcp(db)/shop",
        "https://api.example/?a=1&api_key=k",
        "https://api.example/?key=k",
        "https://api.example/?X-Amz-Signature=abc",
        f"https://api.example/?code={RANDOM}",
        f"https://{RANDOM}@errors.example/1",
        f"https://hooks.example/services/T1/{RANDOM}",
        '{"client_secret": "abc"}',
        "Authorization: Basic bWU6cHc=",
        f"Bearer {RANDOM}",
        "-----BEGIN PRIVATE KEY-----",
    ],
)
def test_a_secret_in_a_text_is_found(text):
    assert holds_secret(text)


@pytest.mark.parametrize(
    "text",
    [
        "postgresql://me@db:5432/shop?sslmode=require",
        "postgresql://me:{password}@db/shop",
        "https://api.example:8443/users/@me?code=DE&since=2026-01-01T00:00:00Z&max_tokens=5&page_token=7",
        f"https://files.example/{RANDOM}/data.csv?id={RANDOM}",
        "https://api.example/?api_key=",
        "https://api.example/?api_key=%s&token=${TOKEN}&key=<your key>",
        "Authorization: Bearer {token}",
        "SELECT * FROM trades WHERE token = 'ETH' AND password = ?",
        "token=='ETH'",
        "the bearer certificate",
    ],
)
def test_an_ordinary_text_or_a_placeholder_is_no_secret(text):
    assert not holds_secret(text)


@pytest.mark.parametrize(
    ("name", "value", "is_masked"),
    [
        *((name, "abc", True) for name in ("db_pass", "signing_key", "pw", "password_hash", "auth", "api_keys")),
        *((name, "abc", False) for name in ("key", "passengers", "user_passes", "sort_key", "author_id", "tokenizer")),
        ("sort_key", "customer2024", False),
        ("maps_key", "a1b2c3d4e5f6g7h8i9j0k", True),
        ("request_id", "a1b2c3d4e5f6g7h8i9j0k", False),
        ("max_tokens", 100, False),
        ("tokens", {"the": 3}, False),
        ("tokens", {"ann": "abc"}, True),
        ("token", 123456, True),
        ("secret_number", 123456, True),
    ],
)
def test_views_mask_the_names_that_a_bundle_refuses_and_no_ordinary_ones(name, value, is_masked):
    assert may_be_secret(name, value) == is_masked


@pytest.mark.parametrize("text", ["https://hooks.invalid/T0/a1b2c3d4e5f6g7h8i9j0k", "-----BEGIN RSA PRIVATE KEY-----"])
def test_views_mask_the_texts_that_a_bundle_refuses(text):
    assert setting_text("target", text, Secrets(), depth=1) == MASK
