"""The programs that the tests of Kubernetes need. Each is fetched once, into the tests' cache."""

import fcntl
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "streamweave-lab-tests"
EARLIER_RELEASE = "616e775f"


def run(*command: object, **options) -> str:
    """The output of a command, which must succeed."""
    done = subprocess.run([*map(str, command)], capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def kubernetes() -> Path:
    """The folder with etcd, kubectl, the kubelet and the servers of Kubernetes."""
    return from_conda_forge("kubernetes-server=1.34", "kubernetes-client=1.34", "etcd") / "bin"


def from_conda_forge(*packages: str) -> Path:
    def create(folder: Path) -> None:
        conda = shutil.which("micromamba") or shutil.which("mamba") or shutil.which("conda")
        assert conda, f"the tests need micromamba, mamba or conda to install {packages}"
        run(conda, "create", "-q", "-y", "-p", folder, "--override-channels", "-c", "conda-forge", *packages)

    return _cached("-".join(packages).replace("=", "-"), create)


def registry() -> Path:
    """Debian's registry of images. It is only unpacked, because its installation would start a service."""

    def unpack(folder: Path) -> None:
        folder.mkdir()
        run("apt-get", "download", "docker-registry", cwd=folder)
        run("dpkg-deb", "--extract", *folder.glob("*.deb"), folder)

    return _cached("registry", unpack) / "usr/bin/docker-registry"


def earlier_release() -> Path:
    """A folder with the package as it was at that release."""

    def unpack(folder: Path) -> None:
        folder.mkdir()
        archive = folder / "package.tar"
        run("git", "archive", "-o", archive, EARLIER_RELEASE, "streamweave_lab", cwd=Path(__file__).parents[4])
        run("tar", "-xf", archive, cwd=folder)

    return _cached(f"package-{EARLIER_RELEASE}", unpack)


def _cached(name: str, make: Callable[[Path], None]) -> Path:
    folder = CACHE / name
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            shutil.rmtree(folder, ignore_errors=True)
            make(folder)
            (folder / "complete").touch()
    return folder
