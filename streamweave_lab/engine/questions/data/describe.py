"""The questions behind `run.describe(port)` and the console's tab Data."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar, cast

from streamweave_lab.engine.events.item_cells import ItemCell
from streamweave_lab.engine.questions.base import Question
from streamweave_lab.engine.questions.data.looking import ENDED, LookingQuestion
from streamweave_lab.engine.questions.peek import LONGEST_ITEM, MAX_ITEMS, Peeked, PeekedItem, joined_peeks
from streamweave_lab.engine.questions.port_listeners import outputs_by_port, why_no_port
from streamweave_lab.engine.questions.slices import run_at_once, run_in_slices
from streamweave_lab.helpers.showing import cut_to
from streamweave_lab.status.data.description import Description

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.engine.questions.data.field_look import FieldLook
    from streamweave_lab.engine.questions.data.look import Effort
    from streamweave_lab.engine.questions.data.tally import LookTally
    from streamweave_lab.graph.graph import Graph
    from streamweave_lab.status.document import Status

A = TypeVar("A")

_LISTED_CELLS = 41
"""One more than the console's table shows, so that it says that there are more."""


@dataclass(frozen=True)
class _PortQuestion(Question[A]):
    port: str

    @classmethod
    def why_not_found(cls, graph: Graph, fields: Mapping[str, str]) -> str | None:
        """Return the text of an HTTP 404 if no edge has the port; else None."""
        return why_no_port(graph, fields.get("port", ""))

    def nodes_in(self, graph: Graph) -> Collection[str]:
        """Return the senders, because items are seen where they are sent."""
        return [output.node.name for output in outputs_by_port(graph).get(self.port, ())]


@dataclass(frozen=True)
class DescribeQuestion(_PortQuestion[Description], LookingQuestion[Description]):
    """Describe each field of the items that pass a port.

    It looks at `port`, such as "parse.out", for `seconds`. With `full`, it sees every item, which slows the run.
    A client that names itself as `reader` gets the last seconds at once, and must ask again within 10 s.
    Another `turn` begins afresh.
    """

    name = "describe"
    answer_type = Description

    full: bool = False

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.full and self.reader:
            raise ValueError("a reader gets only samples; give either full or reader")

    def begin_look(self, run: Execution, effort: Effort) -> FieldLook:
        """Begin to look at the port."""
        from streamweave_lab.engine.questions.data.field_look import FieldLook, FullLook  # few runs need these

        return (FullLook if self.full else FieldLook)(run, self.port, effort)

    async def answer(self, run: Execution) -> Description:
        """Describe the items of a run in this process."""
        part = await self.answer_on_shard(run)
        return part if isinstance(part, Description) else await run_in_slices(part.described(self.port))

    async def answer_on_shard(self, run: Execution) -> LookTally | Description:
        """Return the counts of the values, or an empty description if the run had ended."""
        looked = await self.look(run)
        if looked is None:
            return Description(self.port, ENDED)
        look, seen = looked
        return await run_in_slices(cast("FieldLook", look).tallied(seen))

    def combined(self, parts: Mapping[int, LookTally | Description]) -> Description:
        """Add up the counts of the shards that had not ended."""
        tallies = [part for part in parts.values() if not isinstance(part, Description)]
        for tally in tallies[1:]:
            tallies[0].merge(tally)
        return run_at_once(tallies[0].described(self.port)) if tallies else Description(self.port, ENDED)

    def without_nodes(self, status: Status) -> Description:
        """Say that the run has ended."""
        return Description(self.port, ENDED)


@dataclass(frozen=True)
class ExamplesQuestion(_PortQuestion[Peeked]):
    """List the items that have a certain value, among those that were last described to a reader.

    `port` and `reader` are those of GET /describe. Their `field` has the `value`, as the description writes it, or is
    of the `type`, where "NoneType" means missing. Otherwise it is a number from `low` to just below `high`.
    """

    name = "examples"
    answer_type = Peeked

    reader: str
    field: str
    value: str | None = None
    type: str | None = None
    low: float | None = None
    high: float | None = None

    async def answer(self, run: Execution) -> Peeked:
        """Return the newest of these items, with that field first. `passed` is how many the sample has."""
        from streamweave_lab.engine.questions.data.flat_rows import NUMBERS, text_of, type_of  # few runs need it

        def fits(value: Any) -> bool:
            if self.low is None:
                return text_of(value) == self.value or type_of(value) == self.type
            high = inf if self.high is None else self.high
            return type(value) in NUMBERS and self.low <= float(value) < high

        def item_of(row: dict[str, Any]) -> PeekedItem:
            fields = ({self.field: row[self.field]} if self.field in row else {}) | row
            cells = (ItemCell(name, text_of(value), isinstance(value, int | float)) for name, value in fields.items())
            shown = tuple(islice((cell for cell in cells if cell.text), _LISTED_CELLS))
            return PeekedItem(
                cut_to(", ".join(f"{name}: {text}" for name, text, _ in shown), LONGEST_ITEM), None, shown
            )

        lease = run.looks.leases.get(self.reader)
        # The rows of a look at keys are not redacted.
        if lease is None or not isinstance(lease.question, DescribeQuestion) or lease.question.port != self.port:
            return Peeked()
        found = [row for rows in lease.look.last_seen.rows for _, row in rows if fits(row.get(self.field))]
        items = tuple(map(item_of, found[-MAX_ITEMS:]))
        return Peeked(items, len(found), len(found) - len(items))

    def combined(self, parts: Mapping[int, Peeked]) -> Peeked:
        """Take the items of all shards in turn."""
        return joined_peeks(parts.values())

    def without_nodes(self, status: Status) -> Peeked:
        """Return nothing, because the sample has gone with the nodes."""
        return Peeked()
