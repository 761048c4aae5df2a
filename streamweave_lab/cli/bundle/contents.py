"""Load a graph while watching what it uses, and put the files of its bundle together. Nothing is written here.

The current folder must be that of the notebook, or the one from which the user runs the module.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import gettempdir

from pydantic import SecretStr

from streamweave_lab.cli.bundle.code import app_text, code_files, starts_in_script
from streamweave_lab.cli.bundle.data import data_files, files_at
from streamweave_lab.cli.bundle.folder import CONFIG, MANIFEST, Manifest, is_inside
from streamweave_lab.cli.bundle.requirements import requirement_files
from streamweave_lab.cli.bundle.secrets import known_secrets
from streamweave_lab.cli.bundle.settings import config_text, passed_secrets
from streamweave_lab.cli.bundle.uses import Uses, watching
from streamweave_lab.cli.errors import LoadError
from streamweave_lab.cli.load_graph import NamedGraph, blame_user_code, load
from streamweave_lab.config.fields import leaves
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.config.sources import variable_of
from streamweave_lab.errors import ConfigError
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.graph import Graph
from streamweave_lab.helpers.installation import PACKAGE
from streamweave_lab.ops.deploy.config_file import placeholder_secrets
from streamweave_lab.ops.deploy.deployment import endless_collects

_DOCKERFILE = Path(__file__).with_name("Dockerfile.template").read_text(encoding="utf-8")
_DOCKERIGNORE = "**/.*\n**/*.new\n**/__pycache__\nkubernetes\nsystemd\ntoken\nvenv\n"
_EXTRA_BY_SUFFIX = {".zst": "files", ".xlsx": "tables", ".parquet": "tables"}
_IN_CONTAINER = "--work-in /var/lib/streamweave/files --checkpoint /var/lib/streamweave/checkpoints --on-term suspend"


def bundle_of(
    spec: str,
    file: Path | None,
    class_name: str | None,
    extras: Collection[str],
    included: Collection[Path],
    warnings: list[str],
) -> tuple[dict[str, bytes], Manifest]:
    """Return the files of the bundle by name, and its manifest. Whatever it lacks adds a sentence to `warnings`.

    The arguments are those of the command. Raises: LoadError, ConfigError.
    """
    warnings += starts_in_script(spec)
    uses, folder = Uses(), Path.cwd()
    with watching(uses):
        target = load(spec, class_name, warnings.append)
    kind, config = _settings(target, file, class_name)
    with watching(uses):
        graph = target.graph(config)
    if Path.cwd() != folder:
        raise LoadError(f"{spec} changes into the folder {Path.cwd()}, which a service lacks; put it into the paths")

    with blame_user_code(target.spec):
        uses.add_graph(graph, config, app_text(target, kind, Secrets()))
    uses.folders -= {Path(name) for name in (graph.name, *graph.nodes)}  # the bundle often has the graph's name
    texts = [(name, value) for name, value in vars(target.module).items() if isinstance(value, str | SecretStr)]
    secrets = known_secrets([*uses.settings, *texts, *((name, os.environ.get(name)) for name in uses.variables)])
    secrets.learn(uses.options)
    warnings[:] = map(secrets.hide, warnings)
    files = code_files(target, app_text(target, kind, secrets), uses.modules, secrets)
    files[CONFIG] = config_text(kind, config, secrets, warnings).encode()
    data = data_files(uses, included, b"".join(files.values()).decode(errors="replace"), secrets, warnings)
    outputs = [path for node in graph if (path := facts_of(node).file)]
    folders = [path if path.is_dir() else path.parent for path in (*outputs, *uses.followed, *uses.changed)]
    manifest = Manifest(
        python=f"{sys.version_info.major}.{sys.version_info.minor}",
        extras=tuple(sorted({*extras, *_extras(graph, uses, outputs)})),
        config_class=class_name or _class_name(target, kind),
        secrets=passed_secrets(config) if config else (),
        variables=uses.variables,
        data=tuple(sorted(data)),
        folders=tuple(sorted({each.as_posix() for each in folders if is_inside(each) and each.is_dir()})),
    )
    # Of the extra `lab`, the tables of the examples need only pandas.
    imports = (uses.imports - {PACKAGE, "__main__"}) | ({"pandas"} if "lab" in uses.extras else set())
    files |= requirement_files(imports, manifest.extras, warnings)
    command = json.dumps(f"{manifest.command} {_IN_CONTAINER}".split())
    files["Dockerfile"] = _DOCKERFILE.format(python=manifest.python, command=command).encode()
    files[".dockerignore"] = (_DOCKERIGNORE + "".join(f"!{path.as_posix()}\n" for path in included)).encode()
    if taken := [name for name in data if name == MANIFEST or files.get(name, data[name]) != data[name]]:
        raise LoadError(f"{spec} reads the file {taken[0]}, but a bundle has its own of that name; rename yours")
    warnings += (*endless_collects(graph), *_outside(uses, manifest, outputs))
    return data | files, manifest


def _settings(target: NamedGraph, file: Path | None, class_name: str | None) -> tuple[type[Config], Config | None]:
    """Return the class and the settings: of `file`, of the notebook's start, or the defaults if there are enough."""
    with blame_user_code(target.spec):
        given = file or (target.excerpt.given_config() if target.excerpt else None)
    if isinstance(given, Config):
        return type(given), given
    path = None if given is None else Path(str(given))
    kind = target.config_class(class_name, file=path or Path(CONFIG))
    with suppress(ConfigError):  # its secrets need not be on this machine
        return kind, kind.load(path)
    try:
        return kind, kind.load(path, environ={**placeholder_secrets(kind), **os.environ})
    except ConfigError:
        if path or target.takes_config or not any(leaf.info.is_required() for leaf in leaves(kind)):
            raise
        return kind, None


def _class_name(target: NamedGraph, kind: type[Config]) -> str | None:
    """Return the value of --config-class for a notebook's class. The notebook may have several, and start with any."""
    if not target.excerpt or kind.__module__.partition(".")[0] == PACKAGE:
        return None
    return kind.__name__ if kind.__module__ == "__main__" else f"{kind.__module__}:{kind.__name__}"


def _extras(graph: Graph, uses: Uses, outputs: Collection[Path]) -> Iterator[str]:
    """Yield the extras of a service, those that the graph has asked for, and those that it asks for when it runs."""
    yield from ("cli", "ops", *(uses.extras - {"lab"}))
    if any(getattr(node, "workers", None) for node in graph):
        yield "workers"
    suffixes = {path.suffix for place in (*uses.read, *outputs) for path in (place, *files_at(place))}
    yield from (extra for suffix, extra in _EXTRA_BY_SUFFIX.items() if suffix in suffixes)


def _outside(uses: Uses, manifest: Manifest, outputs: Collection[Path]) -> Iterator[str]:
    """Yield a sentence for what the service will change or need outside the bundle."""
    for path, who in uses.changed.items():
        if path.exists() or path.parent != Path(gettempdir()):
            yield f"{who} has just written or removed {path}, and each start repeats that; leave it out if it must not"
    for name in sorted(uses.unpickled):
        yield f"a pickle needs the notebook's {name}, and fails in a service; move that to a module, and pickle anew"
    for path in outputs:
        if not is_inside(path):
            yield f"the graph writes {path}; make sure that the service can, or give a path inside this folder"
    for name, is_required in uses.variables.items():
        remedy = "set it for `deploy` and the service" if is_required else "it is not set here, so its default counts"
        if not any(name in names for names in uses.logins.values()):
            yield f"the code reads the variable {name}, whose value is not in the bundle; {remedy}"
    yield from _logins(uses)
    yield from uses.hints
    for name in manifest.secrets:
        yield f"the secret {name} is not in the bundle; install.sh asks for it, and `run` reads {variable_of(name)}"


def _logins(uses: Uses) -> Iterator[str]:
    """Yield a sentence for each group of nodes that can get their credentials from the same variables."""
    for names in dict.fromkeys(uses.logins.values()):
        nodes = ", ".join(node for node, its_names in uses.logins.items() if its_names == names)
        if required := ", ".join(name for name in names if uses.variables.get(name)):
            remedy = f"set {required} for the service, as here. If it has a role instead, bundle without them"
        else:
            remedy = f"unless the service has a role, or the code passes them, set those it needs of {', '.join(names)}"
        yield f"the credentials of {nodes} are not in the bundle; {remedy}"
