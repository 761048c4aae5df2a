"""Write the YAML files of the command `deploy` so that people can read them and keep them in version control."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from streamweave_lab.helpers.extras import needing

with needing("streamweave-lab deploy", "cli"):
    import yaml


class _Dumper(yaml.SafeDumper):
    """Writes no anchors, which nobody expects in a manifest, and writes text of several lines as blocks."""

    def ignore_aliases(self, data: Any) -> bool:
        return True

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, indentless=False)  # indent the items of a list below their key


def _write_text(dumper: yaml.SafeDumper, text: str) -> yaml.ScalarNode:
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style="|" if "\n" in text else None)


_Dumper.add_representer(str, _write_text)


def to_yaml(value: Any, comment: Sequence[str] = ()) -> str:
    """Return one document with keys in the given order, below the lines of a comment."""
    head = "".join(f"# {line}\n" for line in comment)
    body: str = yaml.dump(value, Dumper=_Dumper, sort_keys=False, allow_unicode=True, width=110)
    return head + body
