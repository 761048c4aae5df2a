"""Say what is wrong with the shards of a run. The console, the commands and the probes all use these sentences.

A shard is one of several parallel copies of a graph, and is run by a worker process. Three things can be wrong: a shard
is missing because no worker runs it; a shard still has an old version of the configuration; or the run has lost its
quorum, which means that no more than half of its shards are healthy.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from streamweave_lab.showing import how_many
from streamweave_lab.status.condition import Condition, reason
from streamweave_lab.status.document import ClusterStatus, ShardStatus, Status
from streamweave_lab.status.ending import ENDED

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
    if (cluster := status.cluster) is None or status.state in ENDED:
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
