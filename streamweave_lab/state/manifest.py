"""The manifest of a checkpoint: JSON that describes it, with a checksum for the state of each node.

Every store writes a manifest next to the states, and verifies them by it when it reads. A node's state is bytes. A
large state is not written whole each time: it begins with pieces from append-only logs that several checkpoints share.
The checkpoint then has only the remaining bytes, and its manifest says how many pieces of which logs come before them.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.installation import VERSION, upgrade_advice
from streamweave_lab.state.pieces import Pieces
from streamweave_lab.state.spool import SpoolSpan
from streamweave_lab.state.store import FORMAT_VERSION, Checkpoint, EncodedState, Info, NewerFormatError, stored_state

Manifest = dict[str, Any]


# The name of this encoding is a message to users of earlier releases, which refuse to start with an encoding that they
# do not know, and show its name. A higher `format_version` would not do: they take that for damage, and
# continue from an older checkpoint.
_PIECES_ENCODING = "pieces, which only a later streamweave_lab can read; upgrade it, or resume from an older checkpoint"


def write_manifest(
    checkpoint: Checkpoint, files: Mapping[str, str] | None = None, logs: Mapping[str, Sequence[Pieces]] | None = None
) -> bytes:
    """Return the manifest as JSON. Raises: StateError.

    `files` names the file with each node's `data`. `logs` has the pieces that come before it, for nodes that have any.
    """
    nodes = {}
    for name, state in checkpoint.nodes.items():
        entry = {
            "version": state.version,
            "encoding": state.encoding,
            "bytes": len(state.data),
            "sha256": checksum(state.data),
        }
        if files:
            entry["file"] = files[name]
        if logs and name in logs:
            entry |= _piece_fields(state, logs[name])
        nodes[name] = entry
    manifest: Manifest = {
        "format_version": checkpoint.format_version,
        "written_by": VERSION,
        "id": checkpoint.id,
        "graph": checkpoint.graph,
        "epoch": checkpoint.epoch,
        "taken_at": checkpoint.taken_at,
        "reason": checkpoint.reason,
        "positions": dict(checkpoint.positions),
        "config": None if checkpoint.config is None else dict(checkpoint.config),
        "config_sha256": checkpoint.config_sha256,
        "nodes": nodes,
    }
    if checkpoint.lasting_values:
        manifest["lasting_values"] = dict(checkpoint.lasting_values)
    try:
        return json.dumps(manifest, indent=1).encode()
    except (TypeError, ValueError) as error:
        raise StateError(
            f"checkpoint of {checkpoint.graph!r}: configuration and positions must be JSON: {error}"
        ) from None


def _piece_fields(state: EncodedState, logs: Sequence[Pieces]) -> dict[str, Any]:
    """Return the fields of a node whose state begins with pieces. Its real encoding moves to "whole_encoding"."""
    fields = [{"log": each.log, "count": each.count, "size": each.size, "sha256": each.sha256} for each in logs]
    return {"encoding": _PIECES_ENCODING, "whole_encoding": state.encoding, "pieces": fields}


def logs_in(manifest: Manifest) -> dict[str, list[Pieces]]:
    """Return the pieces that the state of each node begins with, for nodes that have any."""
    entries = manifest["nodes"].items()
    return {name: [Pieces(**fields) for fields in entry["pieces"]] for name, entry in entries if "pieces" in entry}


def read_manifest(text: bytes, digest: str, number: int, *, what: str) -> Manifest:
    """Return the manifest of checkpoint `number`, whose sha256 is `digest`.

    Raises: StateError naming `what`, if the manifest is damaged or its format is too new.
    """
    manifest: Any = None
    if checksum(text) == digest:
        manifest = json.loads(text)
    if not isinstance(manifest, dict):
        raise StateError(
            f"{what}: its manifest is damaged (its sha256 is not the one that was written with it)", code="damaged"
        )
    if manifest["format_version"] > FORMAT_VERSION:
        raise NewerFormatError(newer_format_text(what, manifest["format_version"], manifest["written_by"]))
    if manifest["id"] != number:
        raise StateError(f"{what}: its manifest belongs to checkpoint {manifest['id']}")
    return manifest


def find_damage(manifest: Manifest, data: Mapping[str, bytes | None]) -> tuple[str, ...]:
    """Return a sentence for each node whose state is missing (None), or is not what was written."""
    problems = []
    for name, entry in manifest["nodes"].items():
        state = data.get(name)
        if state is None:
            problems.append(f"the state of node {name!r} is missing")
        elif len(state) != entry["bytes"]:
            problems.append(f"the state of node {name!r} has {len(state)} bytes instead of {entry['bytes']}")
        elif checksum(state) != entry["sha256"]:
            problems.append(f"the state of node {name!r} does not match its sha256")
    return tuple(problems)


def to_checkpoint(
    manifest: Manifest, data: Mapping[str, bytes | SpoolSpan | None], problems: tuple[str, ...], *, what: str
) -> Checkpoint:
    """Make the checkpoint from its manifest and the state of its nodes. Raises: StateError if there are `problems`."""
    if problems:
        raise StateError(f"{what} is damaged: " + "; ".join(problems), code="damaged")
    nodes = {
        name: stored_state(entry["version"], entry.get("whole_encoding", entry["encoding"]), data[name] or b"")
        for name, entry in manifest["nodes"].items()
    }
    copied_fields = (
        "graph",
        "epoch",
        "taken_at",
        "positions",
        "config",
        "config_sha256",
        "reason",
        "id",
        "format_version",
    )
    lasting_values = manifest.get("lasting_values", {})
    return Checkpoint(nodes=nodes, lasting_values=lasting_values, **{key: manifest[key] for key in copied_fields})


def to_info(manifest: Manifest, problems: tuple[str, ...] = ()) -> Info:
    """Return the summary of a checkpoint that `Store.list` gives."""
    size = sum(entry["bytes"] for entry in manifest["nodes"].values())
    size += sum(pieces.size for logs in logs_in(manifest).values() for pieces in logs)
    return Info(manifest["id"], manifest["taken_at"], size, manifest["reason"], manifest["epoch"], problems)


def newer_format_text(what: str, version: int, written_by: str) -> str:
    """Return the sentence about a format that is too new to be read."""
    return (
        f"{what} has format {version}, but streamweave_lab {VERSION} reads only formats up to {FORMAT_VERSION}; "
        f"{upgrade_advice(written_by)}"
    )


def checksum(data: bytes) -> str:
    """Return the sha256 in hexadecimal."""
    return sha256(data).hexdigest()
