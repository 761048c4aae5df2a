"""Ask the server of a source whether it would refuse a new run, while the earlier run still reads from it."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from concurrent.futures import wait
from functools import partial
from typing import Any, cast

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.server import Served
from streamweave_lab.connector_base.splits.reader_calls import ReaderCalls
from streamweave_lab.connector_base.splits.source import SplitSource
from streamweave_lab.engine.core.interfaces import NodeSnapshot
from streamweave_lab.engine.core.snapshots.capture import migrated
from streamweave_lab.engine.resuming.trials.asking import SERVER_SECONDS
from streamweave_lab.engine.resuming.trials.restore_trial import (
    opened_copy,
)
from streamweave_lab.graph.facts import facts_of
from streamweave_lab.graph.node import Node, configure_node
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.threads import in_thread


def try_source(node: Node, snapshots: Iterable[NodeSnapshot], config: Config | None, *, runs_here: bool = True) -> None:
    """Raise the error with which a source would fail at its start. Unless it `runs_here`, its files may be missing."""
    trial = partial(asyncio.run, _try_source(node, snapshots, config, runs_here))
    for answer in wait([in_thread(trial, f"trial of {node.name}")], SERVER_SECONDS).done:  # silence refuses no start
        answer.result()


async def _try_source(node: Node, snapshots: Iterable[NodeSnapshot], config: Config | None, runs_here: bool) -> None:
    """Open a copy of a source, as a start on one loop does while the earlier run works. It reads no item.

    This is a coroutine only because `opened` may expect an event loop.
    """
    with opened_copy(node, SYSTEM_CLOCK.wall()) as trial:
        if not facts_of(trial).is_live:
            return  # its `restore` might move a position that the server keeps for the earlier run
        configure_node(trial, config)
        if runs_here or not _lacks_tls_files(trial):
            states = [migrated(trial, each) for each in snapshots if each.state is not None]
            positions = {name: place[0] for state in states for name, place in state.get("splits", {}).items()}
            _ask_server(cast("SplitSource[Any]", trial), positions)


def _lacks_tls_files(source: Node) -> bool:
    files = (source.server.ca_file, source.server.cert_file) if isinstance(source, Served) else ()
    return not all(file.exists() for file in files if file)


def _ask_server(source: SplitSource[Any], positions: Mapping[str, Any]) -> None:
    """Ask for the splits, and where that is harmless for their backlogs. Raise an error that would fail the run."""
    calls = cast("ReaderCalls", source._calls)
    try:
        names = calls.names().result()
        # A source that takes `follow=False` reads stored messages by their positions. Any other may have a session on
        # its server, which a second reader would take away.
        if getattr(source, "_can_be_bounded", False):
            calls.read({name: positions.get(name) for name in names}, wanted=[], limit=0, timeout=0.0).result()
            calls.totals().result()
    except Exception as error:
        if not source._may_pass(error):
            raise
