"""Pack an installed package into a wheel again, for one that no package index has. This package is such a one.

The wheel is made of the installed files, so it needs neither the network nor the source from which they came. The same
files always give the same bytes. It leaves out what was installed elsewhere, such as extensions of JupyterLab.
"""

from __future__ import annotations

import csv
import re
from base64 import urlsafe_b64encode
from hashlib import sha256
from importlib.metadata import Distribution
from io import BytesIO, StringIO
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from streamweave_lab.helpers.installation import PACKAGE, PACKAGE_FOLDER

_NOT_PACKED = re.compile(r"(^|/)(\.|__pycache__/)|\.dist-info/(INSTALLER|RECORD|REQUESTED|\w+\.json)$")
"""Hidden files, those outside the folder of packages, and what Python and the installer have added."""


def wheel_of(package: Distribution, *, pure: bool = False) -> tuple[str, bytes]:
    """Return the file name and the content of the wheel. Raises: OSError.

    `pure` leaves compiled modules out, for a package that also works without them.
    """
    name = re.sub(r"[-_.]+", "_", package.name).lower()
    paths = {file.as_posix(): Path(file.locate()) for file in package.files or ()}
    if name == PACKAGE:  # an editable installation lists a pointer to the source instead of its files
        paths = {key: path for key, path in paths.items() if "/" in key}
        paths |= {path.relative_to(PACKAGE_FOLDER.parent).as_posix(): path for path in PACKAGE_FOLDER.rglob("*")}
    if pure:
        paths = {key: path for key, path in paths.items() if path.suffix not in (".so", ".pyd")}
    files = {key: path.read_bytes() for key, path in paths.items() if path.is_file() and not _NOT_PACKED.search(key)}
    record_name = next(key for key in paths if re.fullmatch(r"[^/]+\.dist-info/RECORD", key))
    record = StringIO()
    rows = [(key, _digest(content), len(content)) for key, content in sorted(files.items())]
    csv.writer(record).writerows([*rows, (record_name, "", "")])
    wheel = BytesIO()
    with ZipFile(wheel, "w") as archive:
        for key, content in [*sorted(files.items()), (record_name, record.getvalue().encode())]:
            archive.writestr(ZipInfo(key), content, ZIP_DEFLATED)
    tag = "py3-none-any" if pure else re.findall(r"^Tag: (\S+)", package.read_text("WHEEL") or "", re.MULTILINE)[-1]
    return f"{name}-{package.version}-{tag}.whl", wheel.getvalue()


def _digest(content: bytes) -> str:
    return "sha256=" + urlsafe_b64encode(sha256(content).digest()).decode().rstrip("=")
