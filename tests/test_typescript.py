"""The TypeScript types of messages are generated from those in Python."""

from __future__ import annotations

from dataclasses import dataclass, make_dataclass
from typing import Literal, NotRequired

import pytest
from typing_extensions import TypedDict

from streamweave_lab.jupyter.messages import Plain
from tests.typescript import COMMAND, FILES, ROOT, Module


@dataclass
class Crate:
    """Holds fruit."""

    sizes: tuple[Literal["small", "large"], ...]
    weight: int | float | None = None
    """In grams."""


class Order(TypedDict):
    crates: dict[str, Plain[Crate]]
    note: NotRequired[tuple[str, bool]]


class RushOrder(Order, total=False):
    due: float


@pytest.mark.parametrize("path", FILES)
def test_the_generated_types_are_up_to_date(path: str) -> None:
    is_current = (ROOT / path).read_text(encoding="utf-8") == Module(*FILES[path]).text()
    assert is_current, f"{path} is stale; run `{COMMAND}`"


def test_a_class_becomes_an_interface_with_its_bases_its_docstrings_and_all_that_it_refers_to() -> None:
    assert Module(RushOrder).text().split("\n\n")[1:] == [
        "export interface RushOrder extends Order {\n  due?: number;\n}",
        "export interface Order {\n  crates: Record<string, Crate>;\n  note?: [string, boolean];\n}",
        (
            '/** Holds fruit. */\nexport interface Crate {\n  sizes: ("small" | "large")[];\n'
            "  /** In grams. */\n  weight: number | null;\n}\n"
        ),
    ]


@pytest.mark.parametrize(
    ("hint", "why"),
    [(bytes, "has no form in TypeScript"), (make_dataclass("Crate", ["other"]), "two classes are named Crate")],
)
def test_a_type_that_would_come_out_wrong_is_refused(hint: type, why: str) -> None:
    with pytest.raises(TypeError, match=why):
        Module(Crate, make_dataclass("Van", [("load", hint)])).text()
