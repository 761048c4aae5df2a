"""Mosquitto: a real MQTT broker on loopback, and a bare client that writes and reads its messages."""

import json
import os
import shutil
import signal
import socket
import subprocess
from contextlib import contextmanager, suppress

from ephemeral_port_reserve import reserve
from paho.mqtt.client import CallbackAPIVersion, Client, MQTTv5
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from tests.systems.servers.process import ServerProcess
from tests.waiting import wait_until

PATIENCE = 30


class Mosquitto(ServerProcess):
    """A broker with Mosquitto's own limits, which keeps its sessions over `restart`.

    `settings` are more lines of its configuration. With `users`, a dict of passwords, the helpers log in as the first.
    With `tls=True` it also listens at `secure_address`, where it demands `ca_file` with `key_file` of the client too.
    """

    def __init__(self, *settings, users=None, acl=None, tls=False):
        super().__init__()
        self.address, self.users = f"mqtt://127.0.0.1:{self.port}", users or {}
        lines = [f"listener {self.port} 127.0.0.1", f"allow_anonymous {str(not users).lower()}", "set_tcp_nodelay true"]
        lines += ["persistence true", f"persistence_location {self.folder}/", *settings]
        lines += [f"log_type {kind}" for kind in ("error", "warning", "notice", "subscribe")]
        if os.geteuid() == 0:
            lines.append("user root")
        if users:
            (passwords := self.folder / "passwords").write_text("".join(f"{u}:{p}\n" for u, p in users.items()))
            subprocess.run(["mosquitto_passwd", "-U", passwords], check=True)
            lines.append(f"password_file {passwords}")
        if acl:
            (self.folder / "acl").write_text(acl)
            lines.append(f"acl_file {self.folder}/acl")
        (self.folder / "conf").write_text("\n".join([*lines, *(self._tls_listener() if tls else ()), ""]))

    def _tls_listener(self):
        port, self.ca_file, self.key_file = reserve(), self.folder / "cert.pem", self.folder / "key.pem"
        self.secure_address = f"mqtts://127.0.0.1:{port}"
        make = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        names = ["-subj", "/CN=127.0.0.1", "-addext", "subjectAltName=IP:127.0.0.1", "-days", "2"]
        subprocess.run([*make, *names, "-keyout", self.key_file, "-out", self.ca_file], check=True, capture_output=True)
        files = [f"cafile {self.ca_file}", f"certfile {self.ca_file}", f"keyfile {self.key_file}"]
        return [f"listener {port} 127.0.0.1", *files, "require_certificate true"]

    def command(self):
        program = shutil.which("mosquitto", path=f"{os.environ['PATH']}:/usr/sbin") or "mosquitto"
        return [program, "-c", self.folder / "conf"]

    def answers(self):
        """Whether the broker's main loop runs. The port opens earlier, and a SIGTERM in between can get lost."""
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port), PATIENCE) as probe:
            probe.shutdown(socket.SHUT_WR)
            return probe.recv(1) == b""  # only the main loop closes the other end
        return False

    def restart(self, how=signal.SIGTERM, *, forget=False):
        """Stop and start. After SIGKILL, or with `forget`, the broker has lost sessions and retained messages."""
        self.stop(how)
        if forget:
            (self.folder / "mosquitto.db").unlink()
        self.start()

    @property
    def log(self):
        return (self.folder / "log").read_text()

    def subscribers(self, topic):
        """Return the client id of each subscription to exactly this filter so far."""
        lines = (line.split() for line in self.log.splitlines())
        return [words[1] for words in lines if words[2:] == ["1", topic]]

    def wait_for_subscriber(self, topic, count=1):
        """Wait until there have been so many subscriptions. Messages from before the first reach nobody."""
        wait_until(lambda: len(self.subscribers(topic)) >= count)

    @contextmanager
    def client(self, client_id="", *, clean_start=True, **properties):
        """Yield a bare client that is connected, and whose thread runs."""
        client = Client(CallbackAPIVersion.VERSION2, client_id, protocol=MQTTv5)
        for user, password in list(self.users.items())[:1]:
            client.username_pw_set(user, password)
        client.on_connect = lambda _, __, flags, *___: client.user_data_set(flags)
        wishes = Properties(PacketTypes.CONNECT)
        for name, value in properties.items():
            setattr(wishes, name, value)
        client.connect("127.0.0.1", self.port, clean_start=clean_start, properties=wishes)
        client.loop_start()
        try:
            wait_until(client.user_data_get, what="the client is connected")
            yield client
        finally:
            client.disconnect()
            client.loop_stop()

    def publish(self, topic, values, *, qos=1, **options):
        """Publish bytes as they are and other values as JSON, and wait until the broker has them."""
        payloads = [each if isinstance(each, bytes) else json.dumps(each).encode() for each in values]
        with self.client() as client:
            for start in range(0, len(payloads), 1000):  # the client has only 65,535 ids
                sent = [client.publish(topic, each, qos, **options) for each in payloads[start : start + 1000]]
                sent[-1].wait_for_publish(PATIENCE)
                assert sent[-1].is_published()

    @contextmanager
    def listening(self, topic):
        """Yield a list that gets each message of a filter, with `.topic` and `.payload`, also over restarts."""
        heard, granted, name = [], [], f"listener-{os.urandom(4).hex()}"
        with self.client(name, clean_start=False, ReceiveMaximum=65_535, SessionExpiryInterval=600) as client:
            client.reconnect_delay_set(0.05, 0.05)
            client.on_message = lambda _, __, message: heard.append(message)
            client.on_subscribe = lambda *_: granted.append(True)
            client.subscribe(topic, qos=1)
            wait_until(lambda: granted, what="the subscription is granted")
            yield heard
            with suppress(OSError):
                client.unsubscribe(topic)

    def has_session(self, client_id):
        """Return whether the broker keeps a session for a client id. Asking takes the session over, and ends it."""
        with self.client(client_id, clean_start=False) as client:
            return client.user_data_get().session_present
