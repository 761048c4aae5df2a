"""Text files, secrets and variables are read as editors, shells and Windows write them."""

from pathlib import Path

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.config.text import LARGEST, UnreadableFileError, clean_environ, read_secret, read_text
from streamweave_lab.errors import ConfigError
from tests.messages import wording


class Plant(sw.Config):
    limit: float = 1.0
    place: str = "here"
    key: SecretStr = SecretStr("")


FORMS = {
    "plain": b"hush",
    "ended by echo": b"hush\n",
    "with a second newline": b"hush\n\n",
    "of Windows": b"hush\r\n",
    "with a mark": b"\xef\xbb\xbfhush\r\n",
    "of old Macs": b"hush\r",
    "after an empty line": b"\nhush\n",
    "UTF-16 of PowerShell": "\ufeffhush\r\n".encode("utf-16-le"),
    "UTF-16, the other order": "\ufeffhush\r\n".encode("utf-16-be"),
    "UTF-16 without a mark": "hush\r\n".encode("utf-16-le"),
    "UTF-32": "\ufeffhush\n".encode("utf-32-le"),
}


@pytest.mark.parametrize("content", FORMS.values(), ids=FORMS.keys())
def test_a_secret_is_read_without_byte_order_mark_and_line_ends(tmp_path: Path, content: bytes):
    path = tmp_path / "key"
    path.write_bytes(content)
    assert read_secret(path) == "hush"
    by_file = Plant.load(environ={"STREAMWEAVE_KEY_FILE": str(path)})
    by_credential = Plant.load(environ={"CREDENTIALS_DIRECTORY": str(tmp_path)})
    assert by_file.key.get_secret_value() == by_credential.key.get_secret_value() == "hush"


def test_spaces_and_inner_lines_are_part_of_a_secret(tmp_path: Path):
    path = tmp_path / "key.pem"
    path.write_bytes(b"-----BEGIN-----\r\n a b \r\n")
    assert read_secret(path) == "-----BEGIN-----\n a b "


def test_the_error_about_an_unreadable_secret_has_the_reason_and_never_the_secret(tmp_path: Path):
    path = tmp_path / "key"
    for content, why in ((b"hush\n\xe9", "it is not UTF-8 text in line 2"), (b"\xff\xfeh", "it is not UTF-16 text")):
        path.write_bytes(content)
        with pytest.raises(UnreadableFileError, match=why) as refused:
            read_secret(path)
        assert "hush" not in str(refused.value)
        assert refused.value.__suppress_context__
    for wrong, why in ((tmp_path / "none", "No such file"), (tmp_path, "Is a directory")):
        with pytest.raises(UnreadableFileError, match=why):
            read_secret(wrong)


def test_an_endless_file_is_refused():
    with pytest.raises(UnreadableFileError, match=f"more than {LARGEST} characters"):
        read_text("/dev/zero")


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
def test_a_configuration_file_is_read_in_every_encoding_that_editors_write(tmp_path: Path, encoding: str):
    toml, json = tmp_path / "plant.toml", tmp_path / "plant.json"
    toml.write_bytes("schema_version = 1\r\nlimit = 7\r\nplace = 'Zürich'\r\n".encode(encoding))
    json.write_bytes('{"schema_version": 1, "limit": 7, "place": "Zürich"}'.encode(encoding))
    assert Plant.load(toml, environ={}) == Plant.load(json, environ={}) == Plant(limit=7, place="Zürich")


def test_the_line_that_is_not_unicode_is_named(tmp_path: Path):
    path = tmp_path / "plant.toml"
    path.write_bytes("schema_version = 1\nplace = 'Zürich'\n".encode("cp1252"))
    with pytest.raises(ConfigError, match=wording("a file that is not UTF-8")):
        Plant.load(path, environ={})


def test_variables_may_come_from_a_file_with_byte_order_mark_and_windows_lines():
    """`docker run --env-file` copies them to the environment like this."""
    environ = {"\ufeffSTREAMWEAVE_LIMIT": "7\r", "STREAMWEAVE_PLACE": "there\r", "STREAMWEAVE_KEY": "hush\n"}
    assert Plant.load(environ=environ) == Plant(limit=7, place="there", key=SecretStr("hush"))
    assert clean_environ({"\ufeffA": "marked", "A": "plain", "B": "\r"}) == {"A": "plain", "B": "\r"}
