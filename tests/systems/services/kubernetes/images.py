"""Build images with buildah, which needs no daemon, and serve them from a registry on loopback.

No image comes from outside. The base `python:3.X-slim` is made here, of conda-forge's Python and the guest's C library
and busybox. Its pip takes the wheels that the host's pip has downloaded.
"""

import json
import shutil
import sys
from pathlib import Path

from tests.systems.servers.process import ServerProcess
from tests.systems.services import guest
from tests.systems.services.kubernetes import programs
from tests.systems.services.kubernetes.programs import run

_VERSION = "{}.{}".format(*sys.version_info)
_LIBRARIES = "libc.so.6 libdl.so.2 libm.so.6 libpthread.so.0 libresolv.so.2 librt.so.1 libutil.so.1 libstdc++.so.6"
_UNUSED = """include conda-meta terminfo man *.a libpython* libstdc* libt[ck]* tcl* tk* x86_64-conda* config-3*
    __pycache__ test idlelib lib2to3 ensurepip pydoc_data turtledemo setuptools* distutils*"""
"""The guest unpacks slowly, so the base does without these."""
_BUILDER = """#!/bin/sh
verb=$1
shift
case $verb in
    build) set -- --layers --isolation chroot --pull-never --volume {folder}/wheels:/wheels:ro "$@" ;;
    push) set -- --tls-verify=false "$@" ;;
esac
# In a namespace, no mount stays behind.
exec unshare --mount buildah --root {folder}/storage --runroot {folder}/run "$verb" "$@"
"""


class Images(ServerProcess):
    """`with` starts the registry. `builder` is buildah with a storage of its own."""

    def __init__(self) -> None:
        super().__init__()
        self.address = f"127.0.0.1:{self.port}"
        self.pause = f"{self.address}/pause:1"
        self.builder = self.folder / "builder"
        self.builder.write_text(_BUILDER.format(folder=self.folder))
        self.builder.chmod(0o700)
        (self.folder / "wheels").mkdir()

    def command(self) -> list:
        storage = {"filesystem": {"rootdirectory": str(self.folder / "registry")}}
        config = {"version": "0.1", "storage": storage, "http": {"addr": self.address}}
        (self.folder / "config.yml").write_text(json.dumps(config))
        return [programs.registry(), "serve", "config.yml"]

    def build(self, name: str, dockerfile: str, context: Path) -> None:
        (self.folder / "Dockerfile").write_text(dockerfile)
        run(self.builder, "build", "-t", name, "-f", self.folder / "Dockerfile", context)

    def push(self, name: str) -> None:
        run(self.builder, "push", name)

    def build_bases(self) -> None:
        """Build the image that holds each pod's namespaces, and that with Python."""
        debian, root = guest.image() / "root", self.folder / "base"
        for folder in ("bin", "lib64", "usr/lib", "tmp"):
            (root / folder).mkdir(parents=True)
        shutil.copy(debian / "usr/bin/busybox", root / "bin")
        for program in ("sh", "sleep", "chmod", "install"):
            (root / "bin" / program).symlink_to("busybox")
        self.build(self.pause, 'FROM scratch\nCOPY . /\nCMD ["/bin/sleep", "inf"]', root)
        self.push(self.pause)

        shutil.copy(debian / "usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2", root / "lib64")
        for library in _LIBRARIES.split():
            shutil.copy(debian / "usr/lib/x86_64-linux-gnu" / library, root / "usr/lib")
        python = programs.from_conda_forge(f"python={_VERSION}", "pip")
        unused = shutil.ignore_patterns(*_UNUSED.split())
        shutil.copytree(python, root / python.relative_to("/"), symlinks=True, ignore=unused)  # it knows its path
        variables = f"PATH={python}/bin:/bin PYTHONDONTWRITEBYTECODE=1 PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels"
        compiling = f"python -m compileall -q -x site-packages {python}/lib/python{_VERSION}"
        dockerfile = f"FROM scratch\nCOPY . /\nENV {variables}\nRUN {compiling}"
        self.build(f"docker.io/library/python:{_VERSION}-slim", dockerfile, root)

    def provide_wheels(self, bundle: Path) -> None:
        download = ["download", "-q", "--no-deps", "-r", "requirements.txt", "-d", self.folder / "wheels"]
        run(sys.executable, "-m", "pip", *download, cwd=bundle)
