"""RedisProcess: a real Redis on loopback, and a bare client that writes and reads its streams."""

import itertools
import signal
import subprocess

import redis
from ephemeral_port_reserve import reserve
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.systems.servers.process import ServerProcess

_NUMBERS = itertools.count(1)


class RedisProcess(ServerProcess):
    """Keeps all that it has confirmed, also over SIGKILL; with `durable=False`, only what SAVE has written.

    With `tls=True`, it also listens at `secure_address`. The certificate `ca_file` with `key_file` suits both ends.
    """

    def __init__(self, *options: str, durable: bool = True, password: str | None = None, tls: bool = False) -> None:
        super().__init__()
        self.address = f"redis://127.0.0.1:{self.port}"
        self.socket = self.folder / "socket"
        self.client = redis.Redis("127.0.0.1", self.port, password=password, protocol=2, retry=Retry(NoBackoff(), 0))
        self._options = ["--appendonly", "yes" if durable else "no", "--appendfsync", "always", "--save", "", *options]
        if password:
            self._options += ["--requirepass", password]
        if tls:
            self._add_tls()

    def command(self) -> list:
        places = ["--bind", "127.0.0.1", "--port", str(self.port), "--unixsocket", self.socket, "--dir", self.folder]
        return ["redis-server", *places, *self._options]

    def answers(self) -> bool:
        try:
            return self.client.ping()
        except redis.ConnectionError:
            return False

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.client.connection_pool.disconnect()
        super().stop(how)

    def new_name(self) -> str:
        return f"stream-{next(_NUMBERS)}"

    def add(self, stream: str, entries) -> list[str]:
        """Add dicts of texts, bytes and numbers as entries, and return their ids."""
        ids, entries = [], iter(entries)
        while some := list(itertools.islice(entries, 5_000)):
            pipeline = self.client.pipeline(transaction=False)
            for entry in some:
                pipeline.xadd(stream, entry)
            ids += [each.decode() for each in pipeline.execute()]
        return ids

    def read(self, stream: str) -> list[dict[str, str]]:
        """Return all entries, as texts. RedisStream adds the field "_json" to those that have other values."""
        entries = self.client.xrange(stream)
        return [{name.decode(): value.decode() for name, value in fields.items()} for _, fields in entries]

    def _add_tls(self) -> None:
        port = reserve()
        self.secure_address = f"rediss://127.0.0.1:{port}"
        self.ca_file, self.key_file = self.folder / "cert.pem", self.folder / "key.pem"
        make = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        names = ["-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1", "-days", "2"]
        subprocess.run([*make, *names, "-keyout", self.key_file, "-out", self.ca_file], check=True, capture_output=True)
        files = ["--tls-cert-file", self.ca_file, "--tls-key-file", self.key_file, "--tls-ca-cert-file", self.ca_file]
        self._options = ["--tls-port", str(port), "--tls-auth-clients", "no", *files, *self._options]
