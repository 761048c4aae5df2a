"""Check that Kubernetes or systemd will accept the names that a user gives to the command `deploy`.

Each `…_problem` function returns a sentence with the problem and its remedy, or None if nothing is wrong. The limits
on lengths are those of Kubernetes and systemd.
"""

from __future__ import annotations

import re

_LONGEST_NAME = 52
"""Characters. Kubernetes appends a dash and a hash of 10 characters, and the result must fit into a label of 63."""

_NAME = re.compile(r"[a-z]([a-z0-9-]*[a-z0-9])?")
_NAMESPACE = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?")
_FILE = re.compile(r"[A-Za-z0-9._-]+")
_STORAGE_CLASS = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")
_IMAGE = re.compile(
    r"([A-Za-z0-9.-]+(:\d+)?/)?"  # a registry
    r"[a-z0-9]+([._-]+[a-z0-9]+)*(/[a-z0-9]+([._-]+[a-z0-9]+)*)*"  # a repository
    r"(:\w[\w.-]{0,127})?(@[a-z0-9+._-]+:[0-9a-fA-F]+)?",  # a tag, a digest
    re.ASCII,
)
_UNIT = re.compile(r"[A-Za-z0-9_.-]+")


def name_problem(name: str) -> str | None:
    """Check the name of a StatefulSet and its Service by RFC 1035: as DNS-1123, but it must begin with a letter."""
    if _NAME.fullmatch(name) and len(name) <= _LONGEST_NAME:
        return None
    dashed = re.sub(r"[^a-z0-9]+", "-", name.lower())
    suggestion = dashed.strip("-0123456789")[:_LONGEST_NAME].strip("-")
    option = f"--name {suggestion}" if suggestion else "--name"
    return (
        f"name {name!r}: must be lowercase letters, digits and dashes, begin with a letter, end with a letter or "
        f"digit, and have at most {_LONGEST_NAME} characters (DNS-1123); give one with {option}"
    )


def namespace_problem(name: str) -> str | None:
    """Check the name of a namespace."""
    if _NAMESPACE.fullmatch(name) and len(name) <= 63:
        return None
    return f"namespace {name!r}: must be lowercase letters, digits and dashes, at most 63 characters (DNS-1123)"


def image_problem(image: str) -> str | None:
    """Check the name of an image."""
    if _IMAGE.fullmatch(image):
        return None
    host, slash, rest = image.rpartition("/")
    repository, colon, tag = rest.partition(":")
    lowercase = f"{host.lower()}{slash}{repository.lower()}{colon}{tag}"
    if _IMAGE.fullmatch(lowercase):
        return f"image {image!r}: the repository must be in lowercase letters; write {lowercase}"
    return f"image {image!r}: must be a repository and a tag or digest, such as registry.example/flights:1.4.0"


def can_change(image: str) -> bool:
    """Return whether the name lacks both a digest and a fixed tag, so that it may mean another image tomorrow."""
    tag = image.rpartition("/")[2].partition(":")[2]
    return "@" not in image and tag in ("", "latest")


def storage_class_problem(name: str) -> str | None:
    """Check the name of a StorageClass."""
    if _STORAGE_CLASS.fullmatch(name) and len(name) <= 253:
        return None
    return f"storage class {name!r}: must be lowercase letters, digits, dashes and dots, as `kubectl get sc` shows it"


def file_problem(name: str) -> str | None:
    """Check the name of a file in a ConfigMap."""
    if _FILE.fullmatch(name) and name not in (".", "..") and len(name) <= 253:
        return None
    return f"file name {name!r}: a ConfigMap allows only letters, digits, '.', '_' and '-'; rename the file"


def unit_problem(name: str) -> str | None:
    """Check the name of a systemd unit and its folders."""
    if _UNIT.fullmatch(name) and not name.startswith((".", "-")) and len(name) <= 200:
        return None
    return (
        f"name {name!r}: a unit allows only letters, digits, '_', '.' and '-', at most 200 characters; "
        f"give one with --name"
    )
