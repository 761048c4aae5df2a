"""Pin the packages that a graph needs to the versions that are installed here, for a service on Linux.

These are the packages that the user's code imports, this package with some extras, and all that they require. Of a
library that the user calls, an optional requirement counts if it was imported, as pandas imports openpyxl for a sheet.
pyiceberg imports those for its catalogs and stores only when it connects, so they count if they are installed.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Collection
from importlib.metadata import Distribution, distributions, packages_distributions

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from streamweave_lab.cli.bundle.wheel import wheel_of
from streamweave_lab.cli.errors import LoadError
from streamweave_lab.helpers.installation import PACKAGE, PACKAGE_FOLDER, install_command

_LINUX = {"os_name": "posix", "sys_platform": "linux", "platform_system": "Linux"}
_OWN = canonicalize_name(PACKAGE)
_OF_ICEBERG = frozenset(
    ("adlfs", "azure-identity", "boto3", "gcsfs", "google-auth", "google-cloud-bigquery", "kerberos", "psycopg2-binary")
).union(("pyiceberg-core", "python-snappy", "s3fs", "sqlalchemy", "thrift", "thrift-sasl"))
_OF_PYTORCH = ("torch", "torchaudio", "torchvision")
_PYTORCH_BUILD = re.compile(r"[\d.]+\+(cpu|xpu|cu\d+|rocm[\d.]+)")
"""A release for which PyTorch has an index, named after the part behind the "+"."""


def requirement_files(imports: Collection[str], extras: Collection[str], warnings: list[str]) -> dict[str, bytes]:
    """Return requirements.txt and the wheels that it names. `imports` are modules at the top level.

    Whatever cannot be pinned adds a sentence to `warnings`. Raises: LoadError.
    """
    installed = {canonicalize_name(each.name): each for each in reversed([*distributions()]) if each.metadata}
    if _OWN not in installed:
        raise LoadError(f"a bundle needs this package installed; run: {install_command(str(PACKAGE_FOLDER.parent))}")
    providers = packages_distributions()
    loaded = {canonicalize_name(name) for module in providers.keys() & sys.modules.keys() for name in providers[module]}
    warnings += [
        f"the code imports {module}, which no installed package has; install it, or add it to requirements.txt"
        for module in sorted({*imports} - providers.keys())
    ]
    own = f"[{','.join(sorted(extras))}]"
    needed = [Requirement(PACKAGE + own), *(Requirement(name) for each in imports for name in providers.get(each, ()))]
    called = {canonicalize_name(each.name) for each in needed[1:]} | {"fsspec"}  # it loads a package for s3://
    if "iceberg" in extras:
        loaded |= {name for name in installed if name in _OF_ICEBERG}
        called |= {"pyiceberg", "sqlalchemy"}
    for requirement in needed:  # it grows meanwhile
        name = canonicalize_name(requirement.name)
        if package := installed.get(name):
            required = _required_by(package, requirement.extras, loaded if name in called else ())
            needed += [each for each in required if each not in needed]
    files, lines = {}, []
    for name in sorted({canonicalize_name(each.name) for each in needed}):
        package = installed.get(name)
        if package is None:
            warnings.append(f"{name} is not installed here, so its version is not pinned; install it, and bundle again")
        elif name == _OWN or _is_from_no_index(package):
            file, content = wheel_of(package)
            files[f"wheels/{file}"] = content
            lines.append(f"./wheels/{file}{own if name == _OWN else ''}\n")
        else:
            lines += _pinned(name, package.version, warnings)
    return files | {"requirements.txt": "".join(sorted({*lines})).encode()}


def _pinned(name: str, version: str, warnings: list[str]) -> list[str]:
    """Return the lines that pin a package. PyPI has no local versions, such as 2.5.1+cpu, so these add a warning."""
    public, _, build = version.partition("+")
    if name in _OF_PYTORCH and _PYTORCH_BUILD.fullmatch(version):  # PyPI's build may need gigabytes of other packages
        index = f"https://download.pytorch.org/whl/{build}"
        warnings.append(
            f"{name} {version} is not on PyPI, so requirements.txt adds the index {index}; "
            f"if the service's machine cannot reach that, name a mirror there"
        )
        return [f"--extra-index-url {index}\n", f"{name}=={version}\n"]
    if build:
        warnings.append(
            f"{name} {version} is not on PyPI, so the service gets {public}, which may be another build; to keep "
            f"yours, install it from its wheel file and bundle again, or write its version and index into "
            f"requirements.txt"
        )
    return [f"{name}=={public}\n"]


def _required_by(package: Distribution, extras: Collection[str], loaded: Collection[str]) -> list[Requirement]:
    """Return what a package needs with these extras, and those of its optional requirements that are `loaded`."""
    declared = [Requirement(line) for line in package.requires or ()]
    return [
        *(
            each
            for each in declared
            if not each.marker or any(each.marker.evaluate({**_LINUX, "extra": extra}) for extra in ("", *extras))
        ),
        *(
            Requirement(each.name)
            for each in declared
            if canonicalize_name(each.name) in loaded and "extra ==" in str(each.marker)
        ),
    ]


def _is_from_no_index(package: Distribution) -> bool:
    """Return whether a package came from a file or URL. In an index, its name may be a stranger's."""
    is_from_conda = (package.read_text("INSTALLER") or "").strip() == "conda"  # these name the folder of their build
    return package.read_text("direct_url.json") is not None and not is_from_conda
