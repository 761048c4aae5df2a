"""A Debian machine with a real systemd, emulated by QEMU. It reaches no network, and ssh on loopback drives it.

Root builds its disk once, into the tests' cache: `python -m tests.systems.services.guest`. Each boot writes to its own
overlay. Emulation is many times slower than the host, so the host fetches wheels and compiles their bytecode.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.systems.servers.process import ServerProcess

PYTHON = "3.13"
USER = "ada"
"""An ordinary user, who may call sudo and has a closed home folder."""

_PACKAGES = (
    "systemd,systemd-sysv,udev,dbus,linux-image-cloud-amd64,openssh-server,sudo,python3,python3-venv,iproute2,"
    "curl,procps,redis-server,containerd,runc,containernetworking-plugins,iptables,busybox-static,kmod"
)
_SETUP = f"""
echo guest > /etc/hostname
echo '127.0.0.1 localhost guest' > /etc/hosts
: > /etc/resolv.conf
printf '[Match]\\nName=en* eth0\\n[Network]\\nAddress=10.0.2.15/24\\n' > /etc/systemd/network/guest.network
systemctl enable systemd-networkd
systemctl disable containerd redis-server
systemctl mask systemd-networkd-wait-online apt-daily.timer apt-daily-upgrade.timer serial-getty@ttyS0
useradd --create-home --shell /bin/bash {USER}
echo '{USER} ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/{USER}
mkdir -p ~root/.ssh
ssh-keygen -q -t ed25519 -N '' -f ~root/.ssh/key
mv ~root/.ssh/key.pub ~root/.ssh/authorized_keys
apt-get clean
"""
_PIP_CONF = "[global]\nno-index = yes\nfind-links = /wheels\n[install]\ncompile = no\n"
_PATH = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}


def image() -> Path:
    """The folder with the guest's `disk.img`, the same files unpacked in `root`, and the ssh `key`."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "streamweave-lab-tests"
    folder = cache / f"guest-{hashlib.sha256((_PACKAGES + _SETUP).encode()).hexdigest()[:12]}"
    with _locked(folder):
        subprocess.run(["bash", Path(__file__).parents[2] / "install-programs", "guest"], check=True)
        if not (folder / "disk.img").exists():
            _build(folder)
    return folder


def wheels(bundle: Path) -> list[Path]:
    """The wheels that a bundle pins, but not its own, for the guest's Python and with their bytecode."""
    folder = image()
    pins = [line for line in (bundle / "requirements.txt").read_text().splitlines() if "==" in line.partition("#")[0]]
    fetched = folder / "fetched" / hashlib.sha256("\n".join(pins).encode()).hexdigest()[:12]
    with _locked(folder / "fetched"):
        if not fetched.exists():
            partial = fetched.with_suffix(".partial")
            download = [sys.executable, "-m", "pip", "download", "-q", "--no-deps", "--only-binary=:all:"]
            download += ["--python-version", PYTHON, "-r", "/dev/stdin", "-d", str(partial)]
            subprocess.run(download, input="\n".join(pins), text=True, check=True)
            partial.rename(fetched)
    return [compiled(wheel) for wheel in sorted(fetched.iterdir())]


def compiled(wheel: Path) -> Path:
    """An uncompressed copy of a wheel, with the bytecode that the guest's Python makes of it."""
    root = image() / "root"
    copy = root.with_name("compiled") / hashlib.sha256(wheel.read_bytes()).hexdigest()[:12] / wheel.name
    with _locked(copy.parent), tempfile.TemporaryDirectory(dir=root / "tmp") as unpacked:
        if copy.exists():
            return copy
        shutil.unpack_archive(wheel, unpacked, "zip")
        compile_all = ["python3", "-m", "compileall", "-qq", "--invalidation-mode", "unchecked-hash"]
        # Like pip, pass over files that are not valid Python.
        subprocess.run(["chroot", root, *compile_all, Path(unpacked).relative_to(root)], env=_PATH, check=False)
        with zipfile.ZipFile(copy.with_suffix(".partial"), "w") as packed:
            for file in sorted(Path(unpacked).rglob("*")):
                packed.write(file, file.relative_to(unpacked))
        return copy.with_suffix(".partial").rename(copy)


class Guest(ServerProcess):
    """`with` boots the machine, and discards it. Its containerd and Redis are installed, but not started."""

    patience = 900.0

    def __init__(self, *, megabytes: int = 2560) -> None:
        self.image = image()
        self.megabytes = megabytes
        super().__init__()

    def command(self) -> list:
        boot = self.image / "root/boot"
        return [
            *("qemu-system-x86_64", "-accel", "tcg", "-cpu", "Nehalem", "-smp", "2", "-m", str(self.megabytes)),
            *("-nodefaults", "-display", "none", "-serial", "file:/dev/stdout", "-device", "virtio-rng-pci"),
            *("-kernel", next(boot.glob("vmlinuz-*")), "-initrd", next(boot.glob("initrd.img-*"))),
            # With fixed addresses, QEMU can use the translated code of one process for the next.
            *("-append", "root=/dev/vda rw console=ttyS0 quiet mitigations=off no_timer_check norandmaps"),
            *("-drive", f"file={self.image / 'disk.img'},format=raw,if=virtio,cache=unsafe,snapshot=on"),
            *("-nic", f"user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:{self.port}-:22"),
        ]

    def answers(self) -> bool:
        # All later commands share this connection, which ends with the guest.
        connect = self.ssh("-M", "-N", "-f", "-o", "ConnectTimeout=20")
        nowhere = subprocess.DEVNULL
        return subprocess.run(connect, stdin=nowhere, stdout=nowhere, stderr=nowhere, check=False).returncode == 0

    def attempt(self, script: str, *, user: str = "root", stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Run a shell script in the user's home folder, up to the first command that fails."""
        command = ["bash", "-ec", script]
        if user != "root":
            command = ["runuser", "--login", user, "--command", shlex.join(command)]
        return subprocess.run(
            [*self.ssh(), shlex.join(command)], input=stdin, capture_output=True, text=True, check=False
        )

    def run(self, script: str, *, user: str = "root", stdin: str = "") -> str:
        """The output of a shell script, which must succeed."""
        done = self.attempt(script, user=user, stdin=stdin)
        assert done.returncode == 0, f"`{script}` exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def write(self, path: str, text: str) -> None:
        """Write a file as root, and make its folder."""
        self.run(f"mkdir -p {shlex.quote(str(Path(path).parent))}; cat > {shlex.quote(path)}", stdin=text)

    def copy(self, *paths: Path, into: str, user: str = "root") -> None:
        """Copy files and folders into a folder of the guest. They keep their names, and belong to `user`."""
        names = [word for path in paths for word in ("-C", str(path.absolute().parent), path.name)]
        unpack = f"mkdir -p {shlex.quote(into)} && tar -x -C {shlex.quote(into)}"
        with subprocess.Popen(
            ["tar", "-c", f"--owner={user}:0", f"--group={user}:0", *names], stdout=subprocess.PIPE
        ) as tar:
            subprocess.run([*self.ssh(), unpack], stdin=tar.stdout, check=True)
        assert tar.returncode == 0

    def provide_wheels(self, bundle: Path) -> None:
        """Let every pip in the guest find what the bundle pins, in /wheels."""
        present = self.attempt("ls /wheels").stdout.split()
        if missing := [wheel for wheel in wheels(bundle) if wheel.name not in present]:
            self.copy(*missing, into="/wheels")
        self.write("/etc/pip.conf", _PIP_CONF)

    def forward_to_host(self, port: int) -> None:
        """Let the guest reach a port of the host's loopback, as the same port of its own."""
        subprocess.run(self.ssh("-O", "forward", "-R", f"127.0.0.1:{port}:127.0.0.1:{port}"), check=True)

    def ssh(self, *options: str) -> list:
        """The command that logs in as root."""
        trusting = ["-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "-o", "LogLevel=ERROR"]
        login = ["-F", "none", "-i", self.image / "key", "-o", "IdentitiesOnly=yes", "-o", "BatchMode=yes"]
        return ["ssh", *trusting, *login, "-S", self.folder / "ssh", "-p", str(self.port), *options, "root@127.0.0.1"]


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _build(folder: Path) -> None:
    root, partial = folder / "root", folder / "disk.partial"
    if root.exists():
        shutil.rmtree(root)
    # In a namespace, the mounts of an interrupted build do not stay behind.
    bootstrap = ["unshare", "--mount", "debootstrap", "--variant=minbase", f"--include={_PACKAGES}", "trixie", root]
    subprocess.run(bootstrap, env=os.environ | _PATH, check=True)
    subprocess.run(["chroot", root, "sh", "-ec", _SETUP], env=_PATH, check=True)
    (root / "root/.ssh/key").rename(folder / "key")
    subprocess.run(["mke2fs", "-q", "-F", "-t", "ext4", "-d", root, partial, "12G"], env=_PATH, check=True)
    partial.rename(folder / "disk.img")


if __name__ == "__main__":
    image()
