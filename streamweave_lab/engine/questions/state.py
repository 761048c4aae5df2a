"""The question behind `run.state_of(node)` and GET /state, for the keys and values that a node holds now.

`state_reader.py` reads the node. This module lets that happen in short slices, so that the run goes on meanwhile. It
also joins the answers of a run on workers, where each *shard* (a copy of the graph) holds a part of the keys, and
writes the sentences with which an answer begins.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.slices import run_in_slices
from streamweave_lab.engine.questions.state_reader import (
    MAX_LISTED_KEYS,
    LookupRefusedError,
    StateReader,
    largest_first,
)
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.redaction import redact_error
from streamweave_lab.helpers.showing import how_many, instant
from streamweave_lab.operators.contents.key_texts import LONGEST_KEY
from streamweave_lab.status.node_contents import NodeContents, bytes_text

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution
    from streamweave_lab.status.document import Status


MEASURE_SECONDS = 2.0
"""After this time, the rest of a large state is estimated."""


@dataclass(frozen=True)
class StateQuestion(NodeQuestion[NodeContents]):
    """What a node holds: its largest keys, or the value, open windows and timers of `key`."""

    name = "state"
    answer_type = NodeContents

    key: str | None = None
    """As somebody types it: `7` means the number or the text, and `'7'` only the text."""

    def __post_init__(self) -> None:
        if self.key is not None and len(self.key) >= LONGEST_KEY:
            raise ValueError(f"a key must have fewer than {LONGEST_KEY:,} characters to be looked up")

    def duration(self) -> float:
        """Return enough seconds to measure a large state, and to read its largest keys."""
        return 2 * MEASURE_SECONDS

    async def answer(self, run: Execution) -> NodeContents:
        """Read the node in this process. Raises: ValueError if the key cannot be looked up, or the reading fails."""
        try:
            reader = StateReader(run, self.node, MEASURE_SECONDS)
            contents = await run_in_slices(reader.overview() if self.key is None else reader.one_key(self.key))
        except LookupRefusedError as refusal:
            raise ValueError(str(refusal)) from None
        except user_failure() as error:  # such as from the `__eq__` of a key; its text may quote an item
            error_text = run.secrets.hide(redact_error(run.graph.redact, error))
            raise ValueError(f"the state of node {self.node!r} cannot be read: {error_text}") from None
        return contents if contents.summary else self._with_summary(contents)

    def combined(self, parts: Mapping[int, NodeContents]) -> NodeContents:
        """Add up the counts and sizes of the shards, list their largest keys, and name the shards that have ended."""
        live_by_shard = {shard: part for shard, part in sorted(parts.items()) if not part.has_ended}
        if not live_by_shard:
            return next(iter(parts.values()))  # they all say that the run has ended
        live_parts = list(live_by_shard.values())
        keys = [replace(key, shard=shard) for shard, part in live_by_shard.items() for key in part.keys]
        key_counts = [part.key_count for part in live_parts if part.key_count is not None]
        attributes = tuple(
            (f"{name} (shard {shard})", text) for shard, part in live_by_shard.items() for name, text in part.attributes
        )
        joined = NodeContents(
            self.node,
            summary="",
            keys=largest_first(keys)[:MAX_LISTED_KEYS],
            key_count=sum(key_counts) if key_counts else None,
            is_count_exact=all(part.is_count_exact for part in live_parts),
            bytes=sum(part.bytes for part in live_parts),
            measured=min(part.measured for part in live_parts),
            attributes=attributes,
            waiting=sum(part.waiting for part in live_parts),
            frontier=min((part.frontier for part in live_parts if part.frontier is not None), default=None),
            missing_shards=tuple(sorted(parts.keys() - live_by_shard.keys())),
        )
        if self.key is None and not key_counts and not attributes:  # the node has no state, and each shard says so
            return replace(joined, summary=live_parts[0].summary + _missing_shards_text(joined))
        return self._with_summary(joined)

    def without_nodes(self, status: Status) -> NodeContents:
        """Say that the run has ended."""
        summary = (
            f"The run has ended, so {self.node} cannot be asked any more. "
            f"Of a run on workers, run[{self.node!r}] still has what was last committed."
        )
        return NodeContents(self.node, summary, has_ended=True)

    def _with_summary(self, contents: NodeContents) -> NodeContents:
        """Add the answer in words. The frontier that it names is the event time up to which the node has all items."""
        sentences = [_overview_text(contents) if self.key is None else _lookup_text(contents)]
        if contents.waiting:  # items that the node keeps unprocessed until event time has reached them
            waiting = how_many(contents.waiting, "item")
            sentences.append(f"Not in these values yet: {waiting}, waiting for the frontier.")
        has_windows = any(value.window for key in contents.keys for value in key.values)
        if contents.frontier is not None and has_windows:
            sentences.append(f"The frontier is at {instant(contents.frontier)}.")
        return replace(contents, summary=" ".join(sentences) + _missing_shards_text(contents))


def _overview_text(contents: NodeContents) -> str:
    if contents.key_count is None:
        return f"{contents.node} keeps nothing by key. It holds these values."
    if not contents.key_count:
        return f"{contents.node} holds no keys now."
    count = how_many(contents.key_count, "key")
    if not contents.is_count_exact:
        count = f"at least {count}"
    text = f"{contents.node} holds {count}, in about {bytes_text(contents.bytes)}."
    if contents.measured < 1:  # the share of the entries that there was time to measure
        share = f"{max(1, int(100 * contents.measured))} %"
        return f"{text} These are the largest among the oldest {share}."
    if contents.key_count > len(contents.keys):
        return f"{text} These are the {len(contents.keys)} largest."
    return text


def _lookup_text(contents: NodeContents) -> str:
    if contents.keys:
        return f"{contents.node} holds this key."
    if contents.measured < 1:
        return f"This key was not found in {contents.node}, but its keys are objects, and not all could be searched."
    return f"{contents.node} holds nothing for this key now."


def _missing_shards_text(contents: NodeContents) -> str:
    if not contents.missing_shards:
        return ""
    return (
        f" Shards that have ended are missing here: {', '.join(map(str, contents.missing_shards))}. "
        f"run[{contents.node!r}] has what all shards last committed."
    )
