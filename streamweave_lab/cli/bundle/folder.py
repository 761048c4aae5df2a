"""Write the files of a bundle into a folder, again and again, without overwriting what someone else has changed.

The folder's `bundle.json` has the digest of each file as it was written. A service copies the bundle's data into its
working folder in the same way, so that an upgrade replaces only the data that has changed.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from contextlib import chdir, contextmanager, suppress
from hashlib import sha256
from pathlib import Path

from pydantic import BaseModel, ValidationError

from streamweave_lab.cli.errors import LoadError
from streamweave_lab.helpers.installation import upgrade_advice

MANIFEST = "bundle.json"
CONFIG = "config.toml"
TARGET = "app:graph"
"""Where each bundle has its graph."""


class Manifest(BaseModel):
    """The facts about a bundle that `deploy` and `run` need. Paths are relative to its folder."""

    format: int = 1
    python: str = ""
    extras: tuple[str, ...] = ()
    config_class: str | None = None
    secrets: tuple[str, ...] = ()
    """The secret settings that had a value."""
    variables: dict[str, bool] = {}
    """The environment variables that the graph reads, and whether the service must have each."""
    data: tuple[str, ...] = ()
    """The files that the graph reads."""
    folders: tuple[str, ...] = ()
    """The folders in which it writes, or waits for files."""
    digests: dict[str, str] = {}

    @property
    def command(self) -> str:
        """The command that runs the graph in the bundle's folder."""
        option = f" --config-class {self.config_class}" if self.config_class else ""
        return f"streamweave-lab run {TARGET} --config {CONFIG}{option}"


def read_manifest(folder: Path) -> Manifest:
    """Return the manifest in a folder. Raises: LoadError."""
    remedy = f"write it with: streamweave-lab bundle GRAPH --to {folder}"
    try:
        manifest = Manifest.model_validate_json((folder / MANIFEST).read_bytes())
    except FileNotFoundError:
        raise LoadError(f"{folder} is not a bundle, because it has no {MANIFEST}; {remedy}") from None
    except ValidationError:
        raise LoadError(f"{folder / MANIFEST} is damaged; delete it, and {remedy}") from None
    if manifest.format > 1:
        raise LoadError(f"a newer release has written the bundle {folder}; {upgrade_advice()}")
    if not all(is_inside(Path(name)) for name in (*manifest.digests, *manifest.data, *manifest.folders)):
        raise LoadError(f"{folder / MANIFEST} names a file outside its folder; delete it, and {remedy}")
    return manifest


def is_inside(path: Path) -> bool:
    """Return whether a path stays inside the folder at which it begins."""
    return not path.anchor and ".." not in path.parts


def update_folder(folder: Path, files: Mapping[str, bytes], manifest: Manifest) -> list[str]:
    """Write `files`, remove those that only the last call has written, and return a sentence for each edited one.

    An edited file stays. If there is new content for it, that is written next to it. Raises: OSError, LoadError.
    """
    before = read_manifest(folder).digests if (folder / MANIFEST).exists() else {}
    digests = {name: sha256(content).hexdigest() for name, content in files.items()}
    for name in ("", *manifest.folders):
        (folder / name).mkdir(parents=True, exist_ok=True)
    kept = []
    for name in sorted({*before, *files}):
        path = folder / name
        present = sha256(path.read_bytes()).hexdigest() if path.exists() else None
        if present == digests.get(name):
            continue
        is_ours = present in (None, before.get(name))
        if is_ours and name in files:
            _replace(path, files[name])
        elif is_ours:
            path.unlink()
        elif name in files and digests[name] != before.get(name):
            _replace(folder / f"{name}.new", files[name])
            kept.append(f"{path} was edited, so it stays and lacks the new changes; take them from {path}.new")
        else:
            kept.append(f"{path} was edited, so it stays; delete it to have it written anew")
    _replace(folder / MANIFEST, manifest.model_copy(update={"digests": digests}).model_dump_json(indent=2).encode())
    return kept


@contextmanager
def working_in(folder: Path, bundle: Path) -> Iterator[list[str]]:
    """Give `folder` the data of a bundle, and work there with its modules. Yield and raise as `update_folder` does."""
    manifest = read_manifest(bundle)
    if folder.resolve() == bundle.resolve():
        raise LoadError(f"--work-in {folder} is the bundle itself; name another folder, or leave the option out")
    kept = update_folder(folder, {name: (bundle / name).read_bytes() for name in manifest.data}, manifest)
    for name in manifest.data:
        with suppress(OSError):  # an edited copy may be another user's
            (folder / name).chmod((bundle / name).stat().st_mode & 0o777 | 0o600)  # no more public than its original
    sys.path.insert(0, str(bundle.resolve()))
    with chdir(folder):
        yield kept


def _replace(path: Path, content: bytes) -> None:
    """Write a file whole or not at all. Half a file would count as edited."""
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_name(f".{path.name}.tmp")
    unfinished.write_bytes(content)
    unfinished.replace(path)
