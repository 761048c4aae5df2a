"""Say what is wrong with the shards of a run. The console, the commands and the probes all use these sentences.

A shard is one of several parallel copies of a graph, and is run by a worker process. Three things can be wrong: a shard
is missing because no worker runs it; a shard still has an old version of the configuration; or the run has lost its
quorum, which means that no more than half of its shards are healthy.

Items are divided among the shards by their key, so a shard can also be hot: one key is very frequent, there are few
keys, or keys of their type cannot be divided. The Status has already found such shards; the sentences say why and what
helps, for `run.explain()` and for the warnings of the console.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.condition import Condition, reason
from streamweave_lab.status.diagnosis.causes import Explanation
from streamweave_lab.status.document import ClusterStatus, HotShard, ShardStatus, Status
from streamweave_lab.status.ending import ENDED
from streamweave_lab.status.shards.parts import stands_by

_MAX_NAMED_SHARDS = 5
"""How many shards a sentence names."""


def quorum_reasons(cluster: ClusterStatus) -> Iterator[Condition]:
    """Yield the reason why a run is not ready, if it has no quorum."""
    if not cluster.quorum_healthy:
        why = health_text(cluster) if cluster.total else "there is no shard yet"
        yield reason("quorum", f"quorum lost: {why}")


def health_text(cluster: ClusterStatus) -> str:
    """Return how many shards are healthy, and how many must be."""
    are = "is" if cluster.healthy_count == 1 else "are"
    healthy = f"{cluster.healthy_count:,} of {how_many(cluster.total, 'shard')} {are} healthy"
    return f"{healthy}, and at least {cluster.quorum_required:,} must be"


def shard_troubles(status: Status) -> tuple[Condition, ...]:
    """Return what is wrong with the shards of a run that has not ended, and what to do about it.

    A lost quorum is left out, because it is among the reasons why the run is not ready.
    """
    if status.cluster is None or status.state in ENDED:
        return ()
    return (*_missing_shards(status), *_old_configuration(status, status.cluster))


def has_old_configuration(shard: ShardStatus, shards: Iterable[ShardStatus]) -> bool:
    """Return whether another shard has a newer version of the configuration."""
    return shard.config_version is not None and shard.config_version < _newest_version(shards)


def _newest_version(shards: Iterable[ShardStatus]) -> int:
    return max((shard.config_version or 0 for shard in shards), default=0)


def lost_quorum(status: Status) -> Iterator[Condition]:
    """Yield that a run which has not ended has lost its quorum, and where to look next."""
    if (cluster := status.cluster) is None or status.state in ENDED or stands_by(status):
        return
    for lost in quorum_reasons(cluster):
        # If shards are missing, their own condition follows and says what to do. Else point to the unhealthy "others".
        advice = "" if any(_missing_shards(status)) else "; the newest events say why the others are not"
        facts = {"healthy": cluster.healthy_count, "total": cluster.total, "required": cluster.quorum_required}
        yield Condition("lost quorum", lost.text + advice, facts)


def _missing_shards(status: Status) -> Iterator[Condition]:
    """Yield a condition for each known reason why shards wait to restart, and one for all other missing shards."""
    for problem, code in dict.fromkeys((shard.problem, shard.problem_code) for shard in status.shards if shard.problem):
        waiting = [shard.shard for shard in status.shards if shard.problem == problem]
        yield Condition(
            "waiting shard", f"{_shard_list(waiting)} will start again: {problem}", {"shards": waiting, "code": code}
        )
    missing = [shard.shard for shard in status.shards if shard.state == "missing" and not shard.problem]
    if missing:
        are, them = ("is", "it") if len(missing) == 1 else ("are", "them")
        text = f"{_shard_list(missing)} {are} missing: no worker answers for {them}"
        text += f"; if no other worker takes {them} over within a minute, start another worker"
        yield Condition("missing shard", text, {"shards": missing})


def _old_configuration(status: Status, cluster: ClusterStatus) -> Iterator[Condition]:
    """Yield a condition if some shards still have an older configuration than others."""
    # A missing shard takes the newest version when it starts again.
    present = [shard for shard in status.shards if shard.state != "missing"]
    old = [shard.shard for shard in present if has_old_configuration(shard, status.shards)]
    if cluster.config_skew and old:  # skew: the shards have different versions
        newest = _newest_version(status.shards)
        have, them = ("has", "it") if len(old) == 1 else ("have", "them")
        text = f"{_shard_list(old)} still {have} an older configuration than version {newest}"
        text += f"; if that lasts longer than a minute, find out what slows {them} down"
        yield Condition("configuration skew", text, {"shards": old, "version": newest})


def _shard_list(shards: list[int]) -> str:
    """Return the numbers of shards as "shard 2" or "shards 2, 3 and 7"."""
    if len(shards) == 1:
        return f"shard {shards[0]}"
    names = [str(shard) for shard in shards]
    if len(names) > _MAX_NAMED_SHARDS:
        names = [*names[:_MAX_NAMED_SHARDS], f"{len(names) - _MAX_NAMED_SHARDS} more"]
    return f"shards {', '.join(names[:-1])} and {names[-1]}"


# --- Hot shards ---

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
        yield Explanation(question="spread", sentence=_hot_sentence(hot), facts=facts)


def hot_shard_warnings(status: Status) -> list[Condition]:
    """Return the hot shards that are shown as warnings, without the user asking."""
    return [
        Condition("hot shard", _hot_sentence(hot), {"node": hot.node})
        for hot in status.hot_shards
        if hot.few_keys is None or hot.share > _WARNING_SHARE
    ]


def _hot_sentence(hot: HotShard) -> str:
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
