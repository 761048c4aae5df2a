"""A deployed configuration file has no secret in any place, and each remedy gets the secret to the run."""

import pytest
from pydantic import SecretBytes, SecretStr

import streamweave_lab as sw
from streamweave_lab import connectors as c
from streamweave_lab.errors import ConfigError
from streamweave_lab.ops.deploy.config_file import read_config_file


class Shop(sw.Config):
    keys: dict[str, SecretStr]
    raw: SecretBytes | None = None
    api: c.WebServer | None = None
    kafka: c.KafkaServer | None = None
    mirrors: tuple[c.WebServer, ...] = ()
    dsn: str = ""
    api_key: str = ""
    more: dict[str, list[str]] | None = None


HARMLESS = """
# password: ask the admin
# api_key = "..."
api_key = ""
api = "https://api.example/orders"
mirrors = ["https://api.example/orders?status=open"]
dsn = "postgresql://shop@db/shop"
kafka = {address = "k:9092", options = {"client.rack" = "west", "linger.ms" = 5}}
"""


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ('api = "https://api.example/?a=1&api_key=hush"', "whole query there, and pass it with --secret api.query"),
        ('api.address = "https://api.example/hush0123456789abcdefgh"', "--secret api.path_key"),
        ('api.address = "https://me:hush%21@api.example"', "--secret api.password"),
        ('api = {address = "https://api.example", headers = {X-Id = "hush"}}', "JSON object with --secret api.headers"),
        ('kafka = {address = "k", options = {"ssl.key.pem" = "hush"}}', "JSON object with --secret kafka.options"),
        ('mirrors = [{address = "https://api.example", token = "hush"}]', "mirrors: has a secret.*SecretStr"),
        ('keys = {a = "hush"}', "keys: is a secret"),
        ('dsn = "host=db password=hush"', "dsn: seems.*SecretStr"),
        ('api_key = "hush"', "api_key: seems"),
        ('more = {a = ["redis://:hush@cache"]}', "more: seems"),
        ('more = {Authorization = ["hush"]}', "more: seems"),
        ('dsn = ""  # was postgresql://me:hush@db', "line 1: a comment"),
        ('\n# "sasl.password" = "hush"', "line 2: a comment"),
        ("# old token: hush", "line 1: a comment"),
    ],
)
def test_a_secret_is_refused_with_its_remedy_and_not_shown(tmp_path, line, said):
    (path := tmp_path / "shop.toml").write_text(line)
    with pytest.raises(ConfigError, match=said) as refused:
        read_config_file(path, Shop)
    assert "hush" not in str(refused.value)


def test_harmless_settings_are_copied_and_the_files_of_secrets_add_to_them(tmp_path):
    (path := tmp_path / "shop.toml").write_text(HARMLESS)
    assert read_config_file(path, Shop).text == HARMLESS
    secrets = {"api.query": "key=k", "api.headers": '{"X-Id": "i"}', "kafka.options": '{"sasl.password": "p"}'}
    for name, text in {**secrets, "keys": '{"a": "b"}', "raw": "{}"}.items():
        (tmp_path / name).write_text(f"{text}\n")
    shop = Shop.load(path, environ={"CREDENTIALS_DIRECTORY": str(tmp_path)})
    assert (shop.api.url(), shop.api.request_headers()) == ("https://api.example/orders?key=k", {"X-Id": "i"})
    assert shop.kafka.options == {"client.rack": "west", "linger.ms": 5, "sasl.password": SecretStr("p")}
    assert (shop.keys, shop.raw) == ({"a": SecretStr("b")}, SecretBytes(b"{}"))
