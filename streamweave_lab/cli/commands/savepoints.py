"""The commands `streamweave-lab checkpoints save`, `restore` and `delete`, which work on a store, without a run.

A store keeps only the newest few checkpoints of a graph. A savepoint is such a state under a name, which stays until it
is deleted, so that one can go back to it, for example after a bad upgrade.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

import click

from streamweave_lab.cli.find_store import existing_store, only_graph
from streamweave_lab.cli.output import say, size, when
from streamweave_lab.state.store import Store

store_argument = click.argument("path", metavar="STORE")
_name_argument = click.argument("name", metavar="NAME")
_graph_option = click.option("--graph", metavar="NAME", help="The graph's name; default: the only one in the store.")


@click.command()
@store_argument
@_name_argument
@_graph_option
def save(path: str, name: str, graph: str | None) -> None:
    """Keep the newest state of a run that has ended as the savepoint NAME.

    For a run that still works, use `streamweave-lab savepoint NAME`.
    """
    from streamweave_lab.cluster.coordinator.savepoints import save_stored
    from streamweave_lab.cluster.resuming.shard_state import current_shard_log
    from streamweave_lab.state.savepoints_offline import save_newest

    with _opened(path, graph) as (store, graph):
        # If the graph last ran on several workers, its state is divided into shards, which are saved together.
        shard_log = current_shard_log(store, graph)  # None if it has no shards
        saved = save_newest(store, graph, name) if shard_log is None else save_stored(shard_log, name)
    say(f"{graph}: savepoint {name!r} holds the state of {when(saved.taken_at)} ({size(saved.bytes)})")


@click.command()
@store_argument
@_name_argument
@_graph_option
@click.option("--allow-changed", is_flag=True, help="Accept a savepoint of work that an earlier return has given up.")
def restore(path: str, name: str, graph: str | None, allow_changed: bool) -> None:
    """Make the savepoint NAME the newest checkpoint, so that the next start goes back to it.

    That start needs no option, and may be of an older release of this package. No output changes before it.
    `rehearse --resume NAME` says what will happen to the output.
    """
    from streamweave_lab.state.savepoints_offline import restore_savepoint

    with _opened(path, graph) as (store, graph):
        info = restore_savepoint(store, graph, name, allow_changed=allow_changed)
    say(f"{graph}: checkpoint {info.id} is savepoint {name!r}; the next start goes back to {when(info.taken_at)}")


@click.command()
@store_argument
@_name_argument
@_graph_option
def delete(path: str, name: str, graph: str | None) -> None:
    """Delete the savepoint NAME. Checkpoints and output stay as they are."""
    from streamweave_lab.state.savepoints import delete_savepoint

    with _opened(path, graph) as (store, graph):
        delete_savepoint(store, graph, name)
    say(f"{graph}: savepoint {name!r} is deleted")


@contextmanager
def _opened(path: str, graph: str | None) -> Iterator[tuple[Store, str]]:
    """Open the store, and yield it with the name of the graph: the given one, or the only one in the store."""
    with closing(existing_store(path)) as store:
        yield store, graph or only_graph(store, path, whole=True)  # `whole`: the shards of a graph count as one
