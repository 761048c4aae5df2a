"""SeaweedFS for the tests: a real S3 server on loopback. `python -m tests.systems.servers.seaweed` fetches it.

The fixtures `s3` and `s3_relay` serve `tests/systems/lakes`. The conftest.py of another folder imports them from here.
"""

import fcntl
import itertools
import json
import os
import shutil
import signal
import subprocess
from contextlib import closing
from functools import cached_property
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

import pytest
from ephemeral_port_reserve import reserve

from tests.systems.servers.process import ServerProcess
from tests.systems.servers.relay import Relay

VERSION = "4.18"
_PORTS = ("master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc")
_MASTER_SETTINGS = '[master.volume_growth]\ncopy_1 = 1\n[master.maintenance]\nscripts = ""\n'
_NUMBERS = itertools.count(1)


def program() -> str:
    """Return the path of `weed`: from WEED, from the PATH, or else from conda-forge, which is asked once."""
    if found := os.environ.get("WEED") or shutil.which("weed"):
        return found
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "streamweave-lab-tests"
    folder = cache / f"seaweedfs-{VERSION}"
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / "seaweedfs.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            _fetch(folder)
    return str(folder / "bin" / "weed")


def _fetch(folder: Path) -> None:
    conda = shutil.which("micromamba") or shutil.which("mamba") or shutil.which("conda")
    if conda is None:
        raise SystemExit(
            f"The tests of S3 need SeaweedFS {VERSION}, which is missing. Put its program `weed` into the PATH,"
            " name it in the variable WEED, or install micromamba, with which the tests get it from conda-forge."
        )
    shutil.rmtree(folder, ignore_errors=True)
    channel = ["--override-channels", "-c", "conda-forge"]
    subprocess.run([conda, "create", "-q", "-y", "-p", folder, *channel, f"seaweedfs={VERSION}"], check=True)
    (folder / "complete").touch()


class Access:
    """How each library reaches the server at a port."""

    key = "streamweave-tests"
    secret = "s3-secret-7391-never-shown"
    region = "us-east-1"
    port: int

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def options(self) -> dict[str, str]:
        """For s3fs."""
        return {"key": self.key, "secret": self.secret, "endpoint_url": self.endpoint}

    @property
    def delta_options(self) -> dict[str, str]:
        """For deltalake and Polars."""
        return {
            "aws_access_key_id": self.key,
            "aws_secret_access_key": self.secret,
            "aws_endpoint_url": self.endpoint,
            "aws_region": self.region,
            "aws_allow_http": "true",
        }

    @property
    def iceberg_properties(self) -> dict[str, str]:
        return {
            "s3.access-key-id": self.key,
            "s3.secret-access-key": self.secret,
            "s3.endpoint": self.endpoint,
            "s3.region": self.region,
        }

    @property
    def environment(self) -> dict[str, str]:
        """For a process that is given no options."""
        variables = {name.upper(): value for name, value in self.delta_options.items()}
        return {**variables, "AWS_DEFAULT_REGION": self.region, "AWS_EC2_METADATA_DISABLED": "true"}

    @cached_property
    def client(self):
        """A client of botocore that never retries."""
        from botocore.config import Config
        from botocore.session import Session

        return Session().create_client(
            "s3",
            region_name=self.region,
            endpoint_url=self.endpoint,
            aws_access_key_id=self.key,
            aws_secret_access_key=self.secret,
            config=Config(retries={"total_max_attempts": 1}, proxies={}),
        )


class SeaweedProcess(ServerProcess, Access):
    """A server with one bucket, which keeps its ports and its confirmed data over a restart or a kill.

    Each bucket takes a volume of its own, so tests share the bucket and take a `new_url()`.
    A start takes 17 seconds, mostly idle: its master refuses writes for the first 15, and has no option for that.
    """

    bucket = "bucket"

    def __init__(self) -> None:
        super().__init__()
        self._ports = {"s3.port": self.port, **{name: reserve() for name in (*_PORTS, "s3.port.grpc")}}
        user = {
            "name": "tests",
            "credentials": [{"accessKey": self.key, "secretKey": self.secret}],
            "actions": ["Admin", "Read", "Write", "List", "Tagging"],
        }
        (self.folder / "data").mkdir()
        (self.folder / "users.json").write_text(json.dumps({"identities": [user]}))
        (self.folder / "master.toml").write_text(_MASTER_SETTINGS)

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        for port in self._ports.values():  # SeaweedFS puts these into /tmp, and has no option for all of them
            for left in Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                left.unlink(missing_ok=True)

    def command(self) -> list:
        flags = {
            "dir": "data",
            "ip": "127.0.0.1",
            "ip.bind": "127.0.0.1",
            "master.telemetry": "false",
            "master.electionTimeout": "100ms",
            "master.heartbeatInterval": "20ms",
            "master.volumeSizeLimitMB": 4096,
            "volume.max": 32,
            "volume.minFreeSpace": "100MiB",
            "volume.preStopSeconds": 0,
            "s3": "true",
            "s3.config": "users.json",
            "s3.port.iceberg": 0,
            **self._ports,
        }
        return [program(), "-logtostderr", "server", *(f"-{name}={value}" for name, value in flags.items())]

    def answers(self) -> bool:
        """Return whether an object can be written and read. The port is open before the volumes are known."""
        from botocore.exceptions import BotoCoreError, ClientError

        if not super().answers() or not self._has_volume():
            return False
        try:
            if not self.client.list_buckets()["Buckets"]:
                self.client.create_bucket(Bucket=self.bucket)
            self.client.put_object(Bucket=self.bucket, Key="ready", Body=b"ready")
            return self.client.get_object(Bucket=self.bucket, Key="ready")["Body"].read() == b"ready"
        except (BotoCoreError, ClientError):
            return False

    def _has_volume(self) -> bool:
        """Return whether the master has room for an object. Only the second request tells: the first makes a volume."""
        for _ in range(2):
            with closing(HTTPConnection("127.0.0.1", self._ports["master.port"], self.patience)) as master:
                master.request("GET", f"/dir/assign?collection={self.bucket}")
                if master.getresponse().status != HTTPStatus.OK:
                    return False
        return True

    def stop(self, how: signal.Signals = signal.SIGKILL) -> None:
        """End the server. It takes many seconds to obey SIGTERM, and keeps its data without."""
        super().stop(how)

    def restart(self, how: signal.Signals = signal.SIGKILL) -> None:
        super().restart(how)

    def new_url(self) -> str:
        """Return a folder that no test has used. No such URL begins with another."""
        return f"s3://{self.bucket}/prefix-{next(_NUMBERS):05}"

    def keys(self, url: str) -> list[str]:
        """Return the sorted names of all objects below a folder, relative to it."""
        return self._listed("list_objects_v2", "Contents", url)

    def uploads(self, url: str) -> list[str]:
        """Return the sorted names of the unfinished multipart uploads below a folder, relative to it."""
        return self._listed("list_multipart_uploads", "Uploads", url)

    def _listed(self, request: str, field: str, url: str) -> list[str]:
        bucket, _, prefix = f"{url.removeprefix('s3://').rstrip('/')}/".partition("/")
        pages = self.client.get_paginator(request).paginate(Bucket=bucket, Prefix=prefix)
        return sorted(each["Key"].removeprefix(prefix) for page in pages for each in page.get(field, ()))


class S3Relay(Relay, Access):
    """A line to the server that a test can break. Its `options` and the like lead through it."""


@pytest.fixture(scope="session")
def s3():
    """The shared server. To take it away from a client, use `s3_relay`."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("AWS_EC2_METADATA_DISABLED", "true")
        with SeaweedProcess() as server:
            yield server


@pytest.fixture
def s3_relay(s3):
    with S3Relay(s3.port) as relay:
        yield relay


if __name__ == "__main__":
    program()
