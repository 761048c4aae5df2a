"""Find the shard that gets far more of a node's items than the others, and the keys that are to blame.

Each shard keeps a sample of the keys that it sends. The samples of all senders together give the answer.
"""

from __future__ import annotations

from collections import Counter, defaultdict, deque
from collections.abc import Callable, Iterator, Mapping
from math import ceil
from random import Random
from typing import TYPE_CHECKING, Any, NamedTuple
from zlib import crc32

from streamweave_lab.cluster.exchange import Send
from streamweave_lab.cluster.plan.keys import KEY_GROUPS, shard_finder, text_of
from streamweave_lab.engine.events.item_texts import ItemTexts
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.status.document import HeavyKey, HotShard, Status

if TYPE_CHECKING:
    from streamweave_lab.cluster.plan.spread import SpreadPlan
    from streamweave_lab.engine.local_run import LocalRun

_KEPT = 2048
"""The newest samples count, which stand for half a million items at most."""
_WIDEST_GAP = 256
"""One in so many items is sampled, once a shard has sent the square of that number. Before, more are."""
_NEW_SHARE = 0.25
"""A summary is made again when this share of the samples is new, so that it costs little and does not flicker."""
_FEWEST_ITEMS = 500
_LISTED_SHARE = 0.01
_NAMED_KEYS, _KEY_CHARACTERS = 3, 40


class _Key(NamedTuple):
    shard: int
    digest: int
    shown: str | None
    """None if the graph redacts."""
    undivided: str | None
    """The name of its type, if all keys of that type meet on one shard."""


class Summary(NamedTuple):
    """Where the recent items of one sender went. Shares are from 0 to 1."""

    node: str
    shards: dict[int, float]
    keys: dict[_Key, float]
    """Only those with a share that matters."""
    distinct: int


class SampledKeys:
    """Gives the shard of each item, and keeps the keys of a few."""

    def __init__(self, node: str, key: Callable[[Any], Any], shards: int, sender: int) -> None:
        self._node, self._key, self._shards_of = node, key, shard_finder(key, shards)
        # Gaps are random because keys often come in turns, and seeded so that virtual time repeats itself.
        self._random = Random(sender).random  # noqa: S311 - for a sample
        self._samples: deque[tuple[int, str, Any, int]] = deque(maxlen=_KEPT)
        """The shard, the text of the key, the key, and how many items it stands for."""
        self._next = self._seen = self._taken = 0
        self._summary: tuple[int, Summary] | None = None

    def __call__(self, items: list[Any]) -> list[int]:
        """Return the shard of each item."""
        shards = self._shards_of(items)
        while self._next < len(items):
            gap = min(1 + self._seen // _WIDEST_GAP, _WIDEST_GAP)
            try:
                key = self._key(items[self._next])
                self._samples.append((shards[self._next], text_of(key), key, gap))
            except user_failure():  # the node rejects this item
                pass
            self._taken += 1
            self._seen += gap
            self._next += 1 + int(self._random() * (2 * gap - 1))
        self._next -= len(items)
        return shards

    def summary(self, texts: ItemTexts, *, is_last: bool) -> Summary:
        """Return where the recent items went. From any thread."""
        if self._summary is None or self._taken - self._summary[0] > (
            0 if is_last else _NEW_SHARE * len(self._samples)
        ):
            self._summary = self._taken, self._summarised(texts)
        return self._summary[1]

    def _summarised(self, texts: ItemTexts) -> Summary:
        shards, weights, keys = Counter[int](), Counter[tuple[int, str]](), {}
        for shard, text, key, weight in self._samples.copy():
            shards[shard] += weight
            weights[shard, text] += weight
            keys[text] = key
        total = shards.total()
        listed = {
            _described(shard, text, keys[text], texts): weight / total
            for (shard, text), weight in weights.items()
            if weight >= _LISTED_SHARE * total
        }
        return Summary(self._node, {shard: n / total for shard, n in shards.items()}, listed, len(keys))


def _described(shard: int, text: str, key: Any, texts: ItemTexts) -> _Key:
    # `redact` is written for items, so nothing says which keys may be shown.
    shown = texts.item("", key, _KEY_CHARACTERS) if texts.redact is show_item else None
    parts = key if isinstance(key, tuple) else (key,)
    undivided = next(
        (type(part).__name__ for part in parts if not isinstance(part, str) and text_of(part) == "?"), None
    )
    return _Key(shard, crc32(text.encode("utf-8", "surrogatepass")), None if undivided else shown, undivided)


def summaries_of(run: LocalRun | None) -> dict[str, Summary]:
    """Return the summaries of one shard, by the name of the node that sends. From any thread."""
    if run is None:
        return {}
    return {
        node.name: node._shards_of.summary(run.execution.events.texts, is_last=run.settled)
        for node in run.graph
        if isinstance(node, Send) and isinstance(node._shards_of, SampledKeys)
    }


def hot_shards(
    plan: SpreadPlan, statuses: Mapping[int, Status], summaries: Mapping[int, Mapping[str, Summary]]
) -> tuple[HotShard, ...]:
    """Return the hottest shard of each node that has one. Both mappings are by sending shard."""
    senders: dict[str, list[tuple[int, Summary]]] = defaultdict(list)
    for shard, status in statuses.items():
        for node in status.nodes:
            if (summary := summaries[shard].get(node.name)) is not None and summary.shards:
                senders[summary.node].append((sum(node.items_in.values()), summary))
    return tuple(hot for name in plan.graph.nodes if name in senders for hot in _hot(name, senders[name], plan.shards))


def _hot(node: str, senders: list[tuple[int, Summary]], shards: int) -> Iterator[HotShard]:
    total = sum(items for items, _ in senders)
    if total < _FEWEST_ITEMS:
        return
    shares, keys = defaultdict[int, float](float), defaultdict[_Key, float](float)
    for items, summary in senders:
        for shard, share in summary.shards.items():
            shares[shard] += share * items / total
        for key, share in summary.keys.items():
            keys[key] += share * items / total
    shard = max(shares, key=shares.__getitem__)
    fair = ceil(KEY_GROUPS / shards) / KEY_GROUPS
    if shares[shard] < min(3 * fair, fair + 0.3):
        return
    own = sorted((key for key in keys if key.shard == shard), key=lambda key: -keys[key])[:_NAMED_KEYS]
    distinct = max(len(keys), *(summary.distinct for _, summary in senders))
    undivided = own[0].undivided if own else None
    has_heavy_key = bool(own) and keys[own[0]] > 3 / distinct
    # Otherwise chance has put a few more of many equal keys on this shard.
    if undivided or has_heavy_key or distinct < shards or shares[shard] > 0.6:
        yield HotShard(
            node=node,
            shard=shard,
            shards=shards,
            share=round(shares[shard], 2),
            keys=tuple(HeavyKey(key=key.shown, share=round(keys[key], 2)) for key in own if keys[key] >= _LISTED_SHARE),
            few_keys=None if undivided or has_heavy_key else distinct,
            undivided_type=undivided,
        )
