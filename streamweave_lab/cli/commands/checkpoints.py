"""The commands `streamweave-lab checkpoints`: list, show, verify and rehearse. They work on a store, without a run.

A checkpoint is the saved state of all nodes of a graph, with the "position" of each source: how many items it had read.
It has a number as its id. A savepoint is such a state under a name, which is kept until it is deleted. To "rehearse" is
to try a resume on copies of the nodes. A graph that ran on several workers has checkpoints for each of its "shards".

`savepoints.py` has the three commands of this group that change a store. `Exit.DRAINED` is 0, the code for success.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable
from contextlib import closing
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from streamweave_lab.cli.commands.savepoints import delete, restore, save, store_argument
from streamweave_lab.cli.errors import as_cli_options
from streamweave_lab.cli.exit_codes import Exit
from streamweave_lab.cli.find_store import PLACES, existing_store, graphs_in, only_graph, whole_graphs
from streamweave_lab.cli.main import LazyGroup
from streamweave_lab.cli.options import IdOrName, config_options, json_option
from streamweave_lab.cli.output import put_facts, put_json, put_table, say, settings, size, when
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.showing import how_many
from streamweave_lab.status.counters import sum_counts

if TYPE_CHECKING:
    from streamweave_lab.engine.resuming.trials.shadow import Shadow
    from streamweave_lab.state.savepoints import Savepoint
    from streamweave_lab.state.store import Checkpoint, Info, Store

FACTS = ("graph", "id", "epoch", "reason", "taken_at", "config", "config_sha256")
"""The attributes of a checkpoint that `show --json` prints."""

_Verified = tuple[str, int | str, tuple[str, ...]]
"""A graph, the id of a checkpoint or the name of a savepoint, and its problems; none if it is intact."""

_graph_option = click.option(
    "--graph", "name", metavar="NAME", help="The graph's name; default: the only one in the store."
)
_id_argument = click.argument("number", metavar="[ID]", type=int, required=False)


@click.group(
    cls=LazyGroup,
    commands=[save, restore, delete],
    help=f"""Look at checkpoints and savepoints, and rehearse them. STORE is {PLACES}.""",
)
def checkpoints() -> None:
    """Look into a store."""  # `--help` shows the text above


@checkpoints.command("list")
@click.argument("path", metavar="STORE", required=False)
@click.option("--store", "named", metavar="STORE", help="The same as the argument STORE.")
@_graph_option
@click.option("--savepoints", "only_savepoints", is_flag=True, help="List only savepoints; needed with --json.")
@json_option
def list_(path: str | None, named: str | None, name: str | None, only_savepoints: bool, as_json: bool) -> None:
    """List the checkpoints in a store, newest first, and whether each is intact.

    Savepoints follow, and the checkpoints that are kept before edits. `run --resume NAME` goes back to one of these.
    """
    path = path or named
    if path is None:
        raise click.UsageError("Missing argument 'STORE'.")
    with closing(existing_store(path)) as store:
        graphs = [name] if name else graphs_in(store, path)
        listed = [] if only_savepoints else [(graph, info) for graph in graphs for info in store.list(graph)]
        lists_savepoints = only_savepoints or not as_json  # one JSON list has only one kind of entry
        savepoints = _savepoints_of(store, graphs) if lists_savepoints else []
        kept = [] if only_savepoints or as_json else _kept_rows(store, graphs)
        if not (listed or savepoints or only_savepoints):
            raise _no_checkpoint_error(store, path, str(name))
    if as_json:
        put_json([*({"graph": graph, **asdict(info)} for graph, info in listed), *map(asdict, savepoints)])
        return
    if listed:
        heads = ("graph", "id", "taken", "reason", "epoch", "size", "state")
        put_table(heads, [_checkpoint_row(graph, info) for graph, info in listed], right=("id", "epoch", "size"))
    if savepoints:
        rows = [
            (
                each.graph,
                each.name,
                when(each.taken_at),
                each.shards or "-",
                size(each.bytes),
                _integrity_text(each.problems),
            )
            for each in savepoints
        ]
        put_table(("graph", "savepoint", "taken", "shards", "size", "state"), rows, right=("shards", "size"))
    elif only_savepoints:
        say(f"{path} has no savepoints")
    if kept:
        put_table(("graph", "kept checkpoint", "taken", "size", "before the edit"), kept, right=("size",))


def _kept_rows(store: Store, graphs: Iterable[str]) -> list[tuple[str, ...]]:
    """Return a row for each checkpoint that is kept before an edit."""
    from streamweave_lab.state.before_edits import kept_checkpoints

    found = [(graph, each) for graph in whole_graphs(graphs) for each in kept_checkpoints(store, graph)]
    return [(graph, it.name, when(it.taken_at), size(it.bytes), it.edit.summary) for graph, it in found]


@checkpoints.command()
@store_argument
@_id_argument
@_graph_option
@json_option
def show(path: str, number: int | None, name: str | None, as_json: bool) -> None:
    """Show one checkpoint, by default the newest intact one: time, reason, configuration, and each node's state."""
    with closing(existing_store(path)) as store:
        checkpoint = _read_checkpoint(store, path, name, number)
    if as_json:
        put_json({fact: getattr(checkpoint, fact) for fact in FACTS} | {"nodes": _node_facts(checkpoint)})
        return
    put_facts(
        {
            "graph": checkpoint.graph,
            "id": checkpoint.id,
            "epoch": checkpoint.epoch,
            "reason": checkpoint.reason,
            "taken": when(checkpoint.taken_at),
            "size": size(checkpoint.bytes),
        }
    )
    rows = [
        (node, size(len(state.data)), state.version, checkpoint.positions.get(node, "-"))
        for node, state in checkpoint.nodes.items()
    ]
    put_table(("node", "state", "version", "position"), rows, right=("state", "version", "position"))
    for field, value in settings(checkpoint.config or {}):
        say(f"{field} = {value}")


@checkpoints.command()
@store_argument
@_id_argument
@_graph_option
@json_option
def verify(path: str, number: int | None, name: str | None, as_json: bool) -> None:
    """Read one checkpoint, or all checkpoints and savepoints, and compare all checksums.

    Exit codes: 0 everything is intact, 70 something is damaged.
    """
    with closing(existing_store(path)) as store:
        results = _verify_state(store, path, name, number)
    if as_json:
        put_json([{"graph": graph, "id": id_, "problems": problems} for graph, id_, problems in results])
    else:
        for graph, id_, problems in results:
            say(f"{graph} {id_}: {_integrity_text(problems)}")
    sys.exit(Exit.FAILED if any(problems for *_, problems in results) else Exit.DRAINED)


@checkpoints.command()
@store_argument
@click.argument("spec", metavar="GRAPH")
@click.option(
    "--resume",
    "--id",
    "number",
    type=IdOrName(),
    metavar="ID|NAME",
    help="Which checkpoint or savepoint; default: the newest intact checkpoint.",
)
@click.option(
    "--items",
    type=click.IntRange(min=0),
    default=0,
    metavar="N",
    help="Also try the next N items of each source in a shadow run, which counts them instead of writing.",
)
@click.option(
    "--allow-changed", is_flag=True, help="Accept a graph with other nodes than the checkpoint, as `run` does."
)
@click.option(
    "--shards",
    type=click.IntRange(min=0, max=64),
    metavar="N",
    help="Resume on so many shards, or with 0 on one loop; default: as the state was saved.",
)
@config_options
@json_option
def rehearse(
    path: str,
    spec: str,
    number: int | str | None,
    items: int,
    allow_changed: bool,
    shards: int | None,
    file: Path | None,
    config_class: str | None,
    as_json: bool,
) -> None:
    """Check whether GRAPH, such as a new version of it, can resume from a checkpoint.

    This restores the state of each node into a copy, saves it again and compares the two. Nothing outside is changed.
    POSITION is where each source would continue. For a savepoint, this also says what happens to the output since
    then. Exit codes: 0 it can resume, 70 it cannot.
    """
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.launch.resume import rehearse as rehearsal

    # `target` is the user's graph, or a function that builds it.
    target = load(spec, config_class)
    config = target.config_class(config_class, file=file).load(file)
    graph = target.graph(config)
    with closing(existing_store(path)) as store:
        checkpoint, label = _to_rehearse(store, path, graph.name, number)
        # The rehearsal takes a checkpoint, or looks one up itself: a savepoint by its name, or the newest for None.
        chosen = checkpoint if isinstance(number, int) else number
        report = rehearsal(
            graph, chosen, items=items, config=config, allow_changed=allow_changed, store=store, shards=shards
        )
    if as_json:
        put_json({"id": checkpoint.id, **asdict(report)})
    else:
        rows = [(node, outcome, checkpoint.positions.get(node, "-")) for node, outcome in report.outcomes.items()]
        if rows:
            put_table(("node", "outcome", "position"), rows, right=("position",))
        if report.shadow is not None:
            _put_shadow(report.shadow)
        # `going_back` says what a return to a savepoint does to the output of each sink.
        for sentence in (*report.going_back.values(), *report.problems):
            say(as_cli_options(sentence))
        can = "can" if report.ready else "cannot"
        label_has_time = label.endswith(" UTC")  # as that of a backup does
        time_clause = "" if label_has_time else f" of {when(checkpoint.taken_at)}"
        say(f"{graph.name} {can} resume{_where_clause(shards)} from {label}{time_clause}")
    sys.exit(Exit.DRAINED if report.ready else Exit.FAILED)


def _where_clause(shards: int | None) -> str:
    """Return the value of --shards in words. With 0, the graph runs in one process, on one event loop."""
    if shards is None:
        return ""
    if shards == 0:
        return " on one loop"
    return f" on {how_many(shards, 'shard')}"


def _to_rehearse(store: Store, path: str, graph: str, number: int | str | None) -> tuple[Checkpoint, str]:
    """Return the checkpoint to rehearse, and its name for messages.

    `number` is the id of a checkpoint, the name of a savepoint, or None for the newest checkpoint.
    For a graph with shards, return the newest of their checkpoints, with the sums of their positions.
    """
    from streamweave_lab.cluster.resuming.finding import find

    state = find(store, graph, True if number is None else number)  # True: the newest
    if state is None:
        raise _no_checkpoint_error(store, path, graph)
    positions = sum_counts(part.positions for part in state.parts.values())  # a checkpoint for each shard, or only one
    newest = max(state.parts.values(), key=lambda part: part.id)
    return replace(newest, positions=positions), state.label


def _put_shadow(shadow: Shadow) -> None:
    """Print the result of a shadow run: a trial with the next items, in which sinks count instead of writing."""
    say("\nshadow run, which counts items instead of writing them")
    rows: list[tuple[Any, ...]] = [
        (node, "read", items, "") for node, items in shadow.came_in.items() if node not in shadow.not_run
    ]
    for node, items in shadow.would_come_out.items():
        first_items = shadow.first[node]
        rows.append((node, "would write", items, ", ".join(first_items) + (", …" if items > len(first_items) else "")))
    rows += [(node, "rejected", items, "") for node, items in shadow.refused.items()]
    rows += [(node, "late", items, "") for node, items in shadow.late.items()]
    rows += [(node, "not run", "", why) for node, why in shadow.not_run.items()]
    put_table(("node", "what", "items", ""), rows, right=("items",))


def _read_checkpoint(store: Store, path: str, name: str | None, number: int | None) -> Checkpoint:
    """Return the checkpoint with the id `number`, or the newest intact one. Raises: StateError."""
    graph = name or only_graph(store, path)
    if number is not None:
        return store.read(graph, number)
    checkpoint = store.latest(graph)
    if checkpoint is None:
        raise _no_checkpoint_error(store, path, graph)
    return checkpoint


def _verify_state(store: Store, path: str, name: str | None, number: int | None) -> list[_Verified]:
    """Verify the checkpoint with the id `number`, or all checkpoints and savepoints."""
    if number is not None:
        graph = name or only_graph(store, path)
        return [(graph, number, store.verify(graph, number))]
    graphs = [name] if name else graphs_in(store, path)
    results: list[_Verified] = [(graph, info.id, info.problems) for graph in graphs for info in store.list(graph)]
    return results + [(each.graph, each.name, each.problems) for each in _savepoints_of(store, graphs)]


def _savepoints_of(store: Store, graphs: Iterable[str]) -> list[Savepoint]:
    """Return the savepoints of `graphs`. Shards, such as "plant.shard-0", share those of the whole graph, "plant"."""
    from streamweave_lab.state.savepoints import list_savepoints

    return [each for graph in whole_graphs(graphs) for each in list_savepoints(store, graph)]


def _no_checkpoint_error(store: Store, path: str, graph: str) -> StateError:
    others = ", ".join(map(repr, graphs_in(store, path)))
    return StateError(f"{path} has no checkpoint of graph {graph!r}, only of {others}")


def _node_facts(checkpoint: Checkpoint) -> dict[str, Any]:
    """Describe the saved state of each node, for JSON."""
    return {
        node: {
            "bytes": len(state.data),
            "version": state.version,
            "encoding": state.encoding,
            "position": checkpoint.positions.get(node),
        }
        for node, state in checkpoint.nodes.items()
    }


def _checkpoint_row(graph: str, info: Info) -> tuple[Any, ...]:
    return (
        graph,
        info.id,
        when(info.taken_at),
        info.reason or "-",
        info.epoch,
        size(info.bytes),
        _integrity_text(info.problems),
    )


def _integrity_text(problems: tuple[str, ...]) -> str:
    return "; ".join(problems) or "intact"
