"""Find a *hot* shard, which gets far more of a node's items than the others, and the keys that are to blame.

`run.explain()` and the console report it. The answer takes three steps:

1. `SamplingShardFinder` routes the items of an edge between shards, and keeps a random sample of their keys.
2. `summaries_of` turns the samples of one sending shard into shares, which its worker sends to the coordinator.
3. `hot_shards` adds up the summaries of all senders, and judges them.

A shard is a copy of the graph for some of the keys. Keys are hashed into `KEY_GROUPS` groups, which the shards share.

The sample is taken at the senders, because only they see how the items divide among shards. It does not show trends:
`engine/core/watchers/keys.py` samples the inputs of a node for those, also in a run without workers.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping
from math import ceil
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple
from zlib import crc32

from streamweave_lab.cluster.exchange import Send
from streamweave_lab.cluster.plan.keys import KEY_GROUPS, ShardFinder, text_of
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.errors import user_failure
from streamweave_lab.helpers.grouping import totals
from streamweave_lab.helpers.showing import cut_to
from streamweave_lab.operators.contents.facts import Shown
from streamweave_lab.status.document import HeavyKey, HotShard, Status

if TYPE_CHECKING:
    from streamweave_lab.cluster.plan.spread import SpreadPlan
    from streamweave_lab.engine.local_run import LocalRun

_MAX_SAMPLES = 2048
"""Only the newest samples count. They stand for half a million items at most."""
_WIDEST_GAP = 256
"""The gap between two samples grows with the number of items, from 1 to this many items on average."""
_NEW_SHARE = 0.25
"""A summary is made again when this share of the samples is new, so that it costs little and does not flicker."""
_MIN_ITEMS_TO_JUDGE = 500
_LISTED_SHARE = 0.01
"""A summary lists only keys with at least this share of the items."""
_NAMED_KEYS = 3
_KEY_CHARACTERS = 40


class _Key(NamedTuple):
    """A key in a form that may leave the worker. The `digest` tells keys apart even if they cannot be shown."""

    shard: int
    digest: int
    shown: str | None
    """The key as text; None if the graph's `redact` hides it, or if `undivided` is set."""
    undivided: str | None
    """The name of its type, if keys of that type cannot be told apart, and so all go to one shard."""


class SenderSummary(NamedTuple):
    """Where the recent items of one sender went. Shares are from 0 to 1."""

    node: str
    """The receiving node."""
    shards: dict[int, float]
    """The share of the items that each receiving shard got."""
    keys: dict[_Key, float]
    """The share of each key that has at least `_LISTED_SHARE`."""
    distinct: int
    """How many different keys the sample has."""


class SamplingShardFinder(ShardFinder):
    """Gives the shard of each item that goes to `node`, and keeps the keys of a few.

    `key` returns an item's key, `shards` is the number of shards, and `sender` the number of the sending shard.
    """

    def __init__(self, node: str, key: Callable[[Any], Any], shards: int, sender: int) -> None:
        super().__init__(key, shards)
        self._node = node
        # Gaps are random because keys often come in turns, and seeded so that virtual time repeats itself.
        self._random = Random(sender).random  # noqa: S311 - for a sample
        self._samples: deque[tuple[int, str, Any, int]] = deque(maxlen=_MAX_SAMPLES)
        """The shard, the text of the key, the key, and how many items it stands for."""
        self._next_sample_index = 0
        """Counted from the start of the next batch."""
        self._estimated_items = 0
        self._samples_taken = 0
        self._summary: tuple[int, SenderSummary] | None = None
        """A cache: `_samples_taken` at the time of the last summary, and that summary."""

    def __call__(self, items: list[Any]) -> list[int]:
        """Return the shard of each item."""
        self.sample(len(items), lambda index: self.key(items[index]))
        return self.shards_of(items)

    def sample(self, count: int, key_at: Callable[[int], Any]) -> None:
        """Keep a few keys of the next `count` items. `key_at` gives the key of an item by its index."""
        while self._next_sample_index < count:
            gap = min(1 + self._estimated_items // _WIDEST_GAP, _WIDEST_GAP)
            try:
                key = key_at(self._next_sample_index)
                self._samples.append((self.shards_of_keys([key])[0], text_of(key), key, gap))
            except user_failure():  # the node rejects this item
                pass
            self._samples_taken += 1
            self._estimated_items += gap
            self._next_sample_index += 1 + int(self._random() * (2 * gap - 1))  # `gap` on average
        self._next_sample_index -= count

    def summary(self, texts: ItemTexts, *, is_last: bool) -> SenderSummary:
        """Return where the recent items went. The answer may be a little old, unless `is_last`. From any thread."""
        if self._summary is not None:
            taken_then, summary = self._summary
            tolerated = 0 if is_last else _NEW_SHARE * len(self._samples)
            if self._samples_taken - taken_then <= tolerated:
                return summary
        self._summary = self._samples_taken, self._summarise(texts)
        return self._summary[1]

    def _summarise(self, texts: ItemTexts) -> SenderSummary:
        shards = defaultdict[int, int](int)
        weights = defaultdict[tuple[int, str], int](int)
        keys = {}
        for shard, text, key, weight in self._samples.copy():
            shards[shard] += weight
            weights[shard, text] += weight
            keys[text] = key
        total = sum(shards.values())
        listed = {
            _describe_key(shard, text, keys[text], self._node, texts): weight / total
            for (shard, text), weight in weights.items()
            if weight >= _LISTED_SHARE * total
        }
        return SenderSummary(self._node, {shard: n / total for shard, n in shards.items()}, listed, len(keys))


def _describe_key(shard: int, text: str, key: Any, node: str, texts: ItemTexts) -> _Key:
    """Return a key in the form that may leave the worker. `text` is its `text_of`; `texts` masks secrets."""
    allowed = texts.key(node, key) if Shown(node, texts.redact).reveals(key) else None
    shown = allowed and cut_to(allowed, _KEY_CHARACTERS)
    parts = key if isinstance(key, tuple) else (key,)
    # `text_of` returns "?" for every key of a type that it cannot tell apart.
    undivided = next(
        (type(part).__name__ for part in parts if not isinstance(part, str) and text_of(part) == "?"), None
    )
    return _Key(shard, crc32(text.encode("utf-8", "surrogatepass")), None if undivided else shown, undivided)


def summaries_of(run: LocalRun | None) -> dict[str, SenderSummary]:
    """Return the summaries of one shard, by the name of the node that sends. From any thread."""
    if run is None:
        return {}
    # A Send node passes items to other shards, and routes them with `_shards_of`. A `settled` run has ended.
    return {
        node.name: node._shards_of.summary(run.execution.events.texts, is_last=run.settled)
        for node in run.graph
        if isinstance(node, Send) and isinstance(node._shards_of, SamplingShardFinder)
    }


def hot_shards(
    plan: SpreadPlan, statuses: Mapping[int, Status], summaries: Mapping[int, Mapping[str, SenderSummary]]
) -> tuple[HotShard, ...]:
    """Return the hottest shard of each node that has one. Both mappings are by sending shard."""
    senders: dict[str, list[tuple[int, SenderSummary]]] = defaultdict(list)
    for shard, status in statuses.items():
        for node in status.nodes:
            if (summary := summaries[shard].get(node.name)) is not None and summary.shards:
                senders[summary.node].append((sum(node.items_in.values()), summary))
    return tuple(hot for name in plan.graph.nodes if name in senders for hot in _hot(name, senders[name], plan.shards))


def _hot(node: str, senders: list[tuple[int, SenderSummary]], shards: int) -> Iterator[HotShard]:
    """Yield the node's hottest shard, if it is hot. `senders` has each sender's number of items, and its summary."""
    total = sum(items for items, _ in senders)
    if total < _MIN_ITEMS_TO_JUDGE:
        return
    shares = totals((shard, share * items / total) for items, each in senders for shard, share in each.shards.items())
    keys = totals((key, share * items / total) for items, each in senders for key, share in each.keys.items())
    shard = max(shares, key=shares.__getitem__)
    fair_share = ceil(KEY_GROUPS / shards) / KEY_GROUPS  # shards get whole groups of keys
    # A shard is hot with three times its fair share. With few shards that is out of reach, so 0.3 more is enough.
    if shares[shard] < min(3 * fair_share, fair_share + 0.3):
        return
    top_keys = sorted((key for key in keys if key.shard == shard), key=lambda key: -keys[key])[:_NAMED_KEYS]
    distinct = max(len(keys), *(summary.distinct for _, summary in senders))
    undivided = top_keys[0].undivided if top_keys else None
    has_heavy_key = bool(top_keys) and keys[top_keys[0]] > 3 / distinct  # three times as frequent as the average key
    has_few_keys = distinct < shards
    has_most_items = shares[shard] > 0.6
    # Without one of these reasons, chance has put a few more of many equal keys on this shard.
    if undivided or has_heavy_key or has_few_keys or has_most_items:
        yield HotShard(
            node=node,
            shard=shard,
            shards=shards,
            share=round(shares[shard], 2),
            keys=tuple(
                HeavyKey(key=key.shown, share=round(keys[key], 2)) for key in top_keys if keys[key] >= _LISTED_SHARE
            ),
            few_keys=None if undivided or has_heavy_key else distinct,
            undivided_type=undivided,
        )
