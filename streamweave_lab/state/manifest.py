"""The manifest of a checkpoint: JSON that describes it, with a checksum for the state of each node."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any

from streamweave_lab.errors import StateError
from streamweave_lab.installation import VERSION, upgrade_advice
from streamweave_lab.state.pieces import Pieces
from streamweave_lab.state.store import FORMAT_VERSION, Checkpoint, EncodedState, Info, NewerFormatError

Manifest = dict[str, Any]


# Earlier releases take a higher `format_version` for damage, and continue from an older checkpoint. But an encoding
# that they do not know stops their start, and they show its name.
_IN_PIECES = "pieces, which only a later streamweave_lab can read; upgrade it, or resume from an older checkpoint"


def write_manifest(
    checkpoint: Checkpoint, files: Mapping[str, str] | None = None, logs: Mapping[str, Sequence[Pieces]] | None = None
) -> bytes:
    """Return the manifest as JSON. Raises: StateError.

    `files` names the file with each node's `data`. `logs` has the pieces that come before it, for nodes that have any.
    """
    nodes = {
        name: {
            "version": state.version,
            "encoding": state.encoding,
            "bytes": len(state.data),
            "sha256": checksum(state.data),
        }
        | ({"file": files[name]} if files else {})
        | (_in_pieces(state, logs[name]) if logs and name in logs else {})
        for name, state in checkpoint.nodes.items()
    }
    content: Manifest = {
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
    try:
        return json.dumps(content, indent=1).encode()
    except (TypeError, ValueError) as error:
        raise StateError(
            f"checkpoint of {checkpoint.graph!r}: configuration and positions must be JSON: {error}"
        ) from None


def _in_pieces(state: EncodedState, logs: Sequence[Pieces]) -> dict[str, Any]:
    named = [{"log": each.log, "count": each.count, "size": each.size, "sha256": each.sha256} for each in logs]
    return {"encoding": _IN_PIECES, "whole_encoding": state.encoding, "pieces": named}


def logs_in(content: Manifest) -> dict[str, list[Pieces]]:
    """Return the pieces that the state of each node begins with, for nodes that have any."""
    entries = content["nodes"].items()
    return {name: [Pieces(**named) for named in entry["pieces"]] for name, entry in entries if "pieces" in entry}


def read_manifest(text: bytes, digest: str, number: int, *, what: str) -> Manifest:
    """Return the manifest of checkpoint `number`, whose sha256 is `digest`.

    Raises: StateError naming `what`, if the manifest is damaged or its format is too new.
    """
    content: Any = None
    if checksum(text) == digest:
        content = json.loads(text)
    if not isinstance(content, dict):
        raise StateError(f"{what}: its manifest is damaged (its sha256 is not the one that was written with it)")
    if content["format_version"] > FORMAT_VERSION:
        raise NewerFormatError(newer_format_text(what, content["format_version"], content["written_by"]))
    if content["id"] != number:
        raise StateError(f"{what}: its manifest belongs to checkpoint {content['id']}")
    return content


def find_damage(content: Manifest, data: Mapping[str, bytes | None]) -> tuple[str, ...]:
    """Return a sentence for each node whose state is missing (None), or is not what was written."""
    problems = []
    for name, entry in content["nodes"].items():
        there = data.get(name)
        if there is None:
            problems.append(f"the state of node {name!r} is missing")
        elif len(there) != entry["bytes"]:
            problems.append(f"the state of node {name!r} has {len(there)} bytes instead of {entry['bytes']}")
        elif checksum(there) != entry["sha256"]:
            problems.append(f"the state of node {name!r} does not match its sha256")
    return tuple(problems)


def to_checkpoint(
    content: Manifest, data: Mapping[str, bytes | None], problems: tuple[str, ...], *, what: str
) -> Checkpoint:
    """Make the checkpoint from its manifest and the state of its nodes. Raises: StateError if there are `problems`."""
    if problems:
        raise StateError(f"{what} is damaged: " + "; ".join(problems))
    nodes = {
        name: EncodedState(entry["version"], entry.get("whole_encoding", entry["encoding"]), data[name] or b"")
        for name, entry in content["nodes"].items()
    }
    same = ("graph", "epoch", "taken_at", "positions", "config", "config_sha256", "reason", "id", "format_version")
    return Checkpoint(nodes=nodes, **{key: content[key] for key in same})


def to_info(content: Manifest, problems: tuple[str, ...] = ()) -> Info:
    """Make the line of a list about the checkpoint."""
    size = sum(entry["bytes"] for entry in content["nodes"].values())
    size += sum(pieces.size for logs in logs_in(content).values() for pieces in logs)
    return Info(content["id"], content["taken_at"], size, content["reason"], content["epoch"], problems)


def newer_format_text(what: str, version: int, written_by: str) -> str:
    """Return the sentence about a format that is too new to be read."""
    return (
        f"{what} has format {version}, but streamweave_lab {VERSION} reads only formats up to {FORMAT_VERSION}; "
        f"{upgrade_advice(written_by)}"
    )


def checksum(data: bytes) -> str:
    """Return the sha256 in hexadecimal."""
    return sha256(data).hexdigest()
