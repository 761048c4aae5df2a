"""The descriptions of what the package promised, kept as JSON in `stored/VERSION/`, one thing a line."""

import json
from pathlib import Path
from typing import Any

STORED = Path(__file__).parent / "stored"


def versions_with(file: str) -> list[str]:
    """Return the commits of which that file is stored."""
    return sorted(path.parent.name for path in STORED.glob(f"*/{file}"))


def read(name: str, version: str = "e9cfeba") -> Any:
    """Return the stored description `name`; by default that of the first version."""
    return json.loads((STORED / version / f"{name}.json").read_text(encoding="utf-8"))


def as_text(value: Any, indent: str = "") -> str:
    """Write plain data as JSON. A dict within which there is no other stands on one line."""
    if not isinstance(value, dict) or not any(isinstance(each, dict) for each in value.values()):
        return json.dumps(value, ensure_ascii=False)
    lines = [f"{indent} {json.dumps(key)}: {as_text(each, indent + ' ')}" for key, each in value.items()]
    return "{\n" + ",\n".join(lines) + f"\n{indent}}}"
