"""Write the script that installs a unit: `install.sh` of this folder, with the facts of one service filled in."""

from __future__ import annotations

import os
import shlex
from hashlib import sha256
from pathlib import Path

from streamweave_lab.ops.deploy.unit import Systemd, units


def with_installer(options: Systemd, folder: Path) -> dict[str, str]:
    """Return the unit, its configuration file and its script as text, by their names in `folder`."""
    deployment = options.deployment
    files = units(options)
    bundle = os.path.relpath(deployment.bundle.resolve(), folder.resolve()) if deployment.bundle else ""
    config = deployment.config.name if deployment.config else ""
    if deployment.bundle and _has_text(deployment.bundle / config, files.get(config)):
        del files[config]  # a copy would miss later edits
        config = f"{bundle}/{config}"
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(options.host, options.host)  # noqa: S104 - only compared
    sink_files = map(options.full_path, deployment.sink_files.values())
    facts = {
        "name": deployment.name,
        "user": options.user,
        "url": f"http://[{host}]:{deployment.port}" if ":" in host else f"http://{host}:{deployment.port}",
        "etc": f"/etc/streamweave/{deployment.name}",
        "opt": f"/opt/streamweave/{deployment.name}",
        "state": str(options.state),
        "bundle": bundle,
        "code_hash": sha256((deployment.bundle / "app.py").read_bytes()).hexdigest() if deployment.bundle else "",
        "python_version": deployment.python,
        "config": config,
        "secrets": "\n".join(deployment.secrets),
        "variables": "\n".join(name for name, is_required in deployment.variables.items() if is_required),
        "program_files": "\n".join(map(str, options.needed_files)),
        "inputs": "\n".join(map(str, options.inputs)),
        "view": "\n".join(options.view),
        "results": "\n".join(str(file) for file in sink_files if options.state in file.parents),
    }
    assignments = "\n".join(f"{name}={shlex.quote(value)}" for name, value in facts.items())
    template = Path(__file__).with_name("install.sh").read_text(encoding="utf-8")
    return files | {"install.sh": template.replace("@FACTS@", assignments)}


def _has_text(path: Path, text: str | None) -> bool:
    return path.is_file() and path.read_text(encoding="utf-8") == text
