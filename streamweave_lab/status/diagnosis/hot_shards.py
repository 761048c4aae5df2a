"""Put a hot shard into words: which shard gets too many of a node's items, why, and what helps.

A shard is one of several parallel copies of a graph. Items are divided among the shards by their key, so a shard is hot
if one key is very frequent, if there are few keys, or if keys of their type cannot be divided. The Status has already
found such shards; the sentences are for `run.explain()` and for the warnings of the console.
"""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.showing import how_many
from streamweave_lab.status.condition import Condition
from streamweave_lab.status.diagnosis.causes import Explanation
from streamweave_lab.status.document import HotShard, Status

_WARNING_SHARE = 0.6
"""With few keys some imbalance is normal, so then a shard causes a warning only above this share of the items."""


def hot_shard_explanations(status: Status) -> Iterator[Explanation]:
    """Yield a sentence for each node with a hot shard."""
    for hot in status.hot_shards:
        if hot.undivided_type:  # the name of the keys' type, if all such keys go to one shard
            cause = "undivided keys"
        elif hot.few_keys:  # the number of keys, if there are too few; else None
            cause = "few keys"
        else:
            cause = "hot key"
        facts = {"cause": cause} | hot.model_dump(mode="json")
        yield Explanation(question="spread", sentence=_sentence(hot), facts=facts)


def hot_shard_warnings(status: Status) -> list[Condition]:
    """Return the hot shards that are shown as warnings, without the user asking."""
    return [
        Condition("hot shard", _sentence(hot), {"node": hot.node})
        for hot in status.hot_shards
        if hot.few_keys is None or hot.share > _WARNING_SHARE
    ]


def _sentence(hot: HotShard) -> str:
    text = (
        f"shard {hot.shard} gets about {hot.share:.0%} of the recent items of {hot.node}, "
        f"where an even share is {1 / hot.shards:.0%}"
    )
    if hot.undivided_type:
        return (
            f"{text}. Keys of the type {hot.undivided_type} all meet on one shard; "
            f"let the key function return text, numbers or tuples of them"
        )
    if hot.few_keys:
        text += f". A sample of the items has only {how_many(hot.few_keys, 'key')} for {hot.shards} shards"
        remedy = "use a key with more values"
    else:
        remedy = "filter such items out first, or add a second part to the key and combine the parts in a later node"
    return f"{text}{_heaviest_keys_text(hot)}. More workers cannot divide a key: if {hot.node} is too slow, {remedy}"


def _heaviest_keys_text(hot: HotShard) -> str:
    """Return a sentence to append about the most frequent keys of the shard; "" if there are none."""
    if not hot.keys:
        return ""
    if hot.keys[0].key is None:  # the graph's `redact` setting hides the keys
        opening = f". The shard's heaviest {'key has' if len(hot.keys) == 1 else 'keys have'}"
        return (
            f"{opening} {', '.join(f'{each.share:.0%}' for each in hot.keys)} (the graph redacts, so no key is shown)"
        )
    opening = f". The shard's heaviest {'key is' if len(hot.keys) == 1 else 'keys are'}"
    return f"{opening} {', '.join(f'{each.key} ({each.share:.0%})' for each in hot.keys)}"
