"""A graph that reads an endless stream is deployed with the logins it needs, and redeployed with whole windows."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.main import main
from tests.systems.servers.redis import RedisProcess
from tests.waiting import wait_until

SHOP = """
import streamweave_lab as sw
from streamweave_lab import connectors as c


class Shop(sw.Config):
    redis: c.RedisServer


clicks = c.Redis("clicks", lambda shop: shop.redis, "clicks", config=Shop, field="data", time="at")
totals = c.RedisStream("totals", lambda shop: shop.redis, "totals", config=Shop, field="data")
seen = c.RedisStream("seen", lambda shop: shop.redis, "seen", config=Shop, field="data")
graph = sw.Graph("shop", clicks >> sw.Window("minutes", sw.count(), sw.Tumbling("1min")) >> totals, clicks >> seen)
"""


@pytest.fixture
def shop(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop.py").write_text(SHOP)

    def configure(address):
        (tmp_path / "shop.toml").write_text(f'schema_version = 1\n[redis]\naddress = "{address}"\n')

    configure("redis://cache")
    return configure


def deploy(*options):
    return CliRunner().invoke(
        main,
        [
            "deploy",
            "systemd",
            "shop.py:graph",
            "--config",
            "shop.toml",
            "--to",
            "units",
            "--executable",
            "/opt/shop/bin/streamweave-lab",
            "--working-directory",
            "/srv",
            *options,
        ],
    )


def test_a_unit_needs_no_password_file_by_default_and_a_note_names_the_option(shop, tmp_path):
    done = deploy()
    assert done.exit_code == 0, done.output
    assert "redis.password" not in (tmp_path / "units/shop.service").read_text()
    assert "add --secret with one of these names: redis.password" in done.output
    assert "--on-term suspend" in (tmp_path / "units/shop.service").read_text()

    done = deploy("--secret", "redis.password")
    assert "STREAMWEAVE_REDIS__PASSWORD_FILE" in (tmp_path / "units/shop.service").read_text()
    assert "add --" not in done.output


def test_an_unknown_secret_is_refused_with_the_known_ones(shop):
    done = deploy("--secret", "redis.pasword")
    assert (done.exit_code, "it has redis.password" in done.output) == (Exit.BAD_CONFIG, True)


def test_a_password_in_an_address_is_not_copied_to_a_file_that_others_can_read(shop, tmp_path):
    shop("redis://:s3cret@cache")
    done = deploy()
    assert (done.exit_code, "redis.password: is a secret" in done.output) == (Exit.BAD_CONFIG, True)
    assert "s3cret" not in done.output
    assert not (tmp_path / "units").exists()


@pytest.mark.systems
def test_a_restart_in_the_middle_of_a_window_leaves_it_whole(shop):
    command = [Path(sys.executable).with_name("streamweave-lab"), "run", "shop.py:graph", "--config", "shop.toml"]
    with RedisProcess() as redis:
        shop(redis.address)
        for first, end in ((0, 90), (90, 181)):
            redis.add("clicks", [{"data": json.dumps({"at": second})} for second in range(first, end)])
            with subprocess.Popen([*command, "--checkpoint", "state", "--on-term", "suspend"]) as service:
                try:
                    wait_until(lambda end=end: len(redis.read("seen")) >= end, during=service, every=0.05)
                finally:
                    service.send_signal(signal.SIGTERM)
            assert service.returncode == 0
        assert [json.loads(each["data"])["value"] for each in redis.read("totals")] == [60, 60, 60]
