"""Say which shard gets too many of a node's items, why, and what helps."""

from __future__ import annotations

from collections.abc import Iterator

from streamweave_lab.showing import how_many
from streamweave_lab.status.diagnosis.causes import Explanation
from streamweave_lab.status.document import HotShard, Status


def hot_shard_explanations(status: Status) -> Iterator[Explanation]:
    """Yield a sentence for each node with a hot shard."""
    for hot in status.hot_shards:
        cause = "undivided keys" if hot.undivided_type else "few keys" if hot.few_keys else "hot key"
        yield Explanation("spread", _sentence(hot), {"cause": cause} | hot.model_dump(mode="json"))


def hot_shard_warnings(status: Status) -> list[str]:
    """Return the sentences that deserve attention unasked. A few keys with equal shares do not."""
    return [_sentence(hot) for hot in status.hot_shards if hot.few_keys is None or hot.share > 0.6]


def _sentence(hot: HotShard) -> str:
    said = (
        f"shard {hot.shard} gets about {hot.share:.0%} of the recent items of {hot.node}, "
        f"where an even share is {1 / hot.shards:.0%}"
    )
    if hot.undivided_type:
        return (
            f"{said}. Keys of the type {hot.undivided_type} all meet on one shard; "
            f"let the key function return text, numbers or tuples of them"
        )
    if hot.few_keys:
        said += f". A sample of the items has only {how_many(hot.few_keys, 'key')} for {hot.shards} shards"
        remedy = "use a key with more values"
    else:
        remedy = "filter such items out first, or add a second part to the key and combine the parts in a later node"
    return f"{said}{_keys(hot)}. More workers cannot divide a key: if {hot.node} is too slow, {remedy}"


def _keys(hot: HotShard) -> str:
    if not hot.keys:
        return ""
    its = f". The shard's heaviest {'key has' if len(hot.keys) == 1 else 'keys have'}"
    if hot.keys[0].key is None:
        return f"{its} {', '.join(f'{each.share:.0%}' for each in hot.keys)} (the graph redacts, so no key is shown)"
    its = f". The shard's heaviest {'key is' if len(hot.keys) == 1 else 'keys are'}"
    return f"{its} {', '.join(f'{each.key} ({each.share:.0%})' for each in hot.keys)}"
