"""Write the script that installs the manifests. `install.sh` has its steps, and this module fills in its settings."""

from __future__ import annotations

import os
import shlex
from hashlib import sha256
from pathlib import Path

from streamweave_lab.ops.deploy.kubernetes.manifests import Kubernetes, manifests, needs_server_side
from streamweave_lab.ops.deploy.names import can_change

_NOT_CODE = ("config.toml", "bundle.json")
"""The files of a bundle that pods do not read from the image."""


def install_script(options: Kubernetes, folder: Path) -> str:
    """Return the script for the manifests in `folder`."""
    deployment, bundle = options.deployment, options.deployment.bundle
    checksums = _checksums(bundle) if bundle else {}
    settings = {
        "name": deployment.name,
        "namespace": options.namespace,
        "kind": "job" if options.job else "statefulset",
        "has_workers": options.cluster is not None,
        "ends": deployment.ends,
        "image": options.image,
        "port": deployment.port,
        "files": " ".join(sorted(manifests(options))),
        "server_side": needs_server_side(options),
        # Two coordinators restart one after the other. For one pod, this leaves time to pull the image.
        "seconds": 2 * (deployment.shutdown.grace_period(options.grace) + options.startup),
        "config_map": options.config_map,
        "token_secret": options.token_secret or f"{deployment.name}-token",
        "needs": "\n".join(" ".join([name, *keys]) for name, keys in options.needs.items()),
        "mounted": " ".join(options.mounts.values()),
        # A digest names an image that is built already.
        "bundle": bundle and "@" not in options.image and os.path.relpath(bundle.resolve(), folder.resolve()),
        # Nodes pull the tag "latest" at each start, so its code may change.
        "code": bundle and not can_change(options.image) and code_id(bundle),
        "checksums": "\n".join(f"{checksum}  {name}" for name, checksum in checksums.items()),
    }
    lines = "\n".join(f"{name}={shlex.quote(str(value or ''))}" for name, value in settings.items())
    return Path(__file__).with_suffix(".sh").read_text(encoding="utf-8").replace("# SETTINGS", lines)


def code_id(bundle: Path) -> str:
    """Return a word that changes with the bundle's code, data and requirements, but not with its configuration."""
    code = {name: checksum for name, checksum in _checksums(bundle).items() if name not in _NOT_CODE}
    return sha256(repr(code).encode()).hexdigest()[:12]


def _checksums(bundle: Path) -> dict[str, str]:
    """Return the checksum of each file by its path in the bundle, without caches and what `deploy` has written."""
    left_out = {
        *(
            path
            for pattern in ("**/.*", "**/*.new", "**/__pycache__", "prometheus", "token", "venv")
            for path in bundle.glob(pattern)
        ),
        *(script.parent for script in bundle.glob("*/**/install.sh")),
    }
    return {
        path.relative_to(bundle).as_posix(): sha256(path.read_bytes()).hexdigest()
        for path in sorted(bundle.rglob("*"))
        if path.is_file() and left_out.isdisjoint([path, *path.parents])
    }
