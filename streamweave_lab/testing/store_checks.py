"""Check that a checkpoint store of your own keeps the promises of `Store`, and damage checkpoints on purpose.

A store keeps the checkpoints (saved states) of several graphs, each under the graph's name and an id that grows.
`check_store` runs one function for each promise. All share one store, so each uses a graph name of its own.

`store.hold(graph)` returns a lease: the exclusive right of one run to write that graph's checkpoints, until it calls
`leave()`, or dies and another run takes over. `damages_of` gives ways to corrupt the files or rows of a checkpoint.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from streamweave_lab.errors import StateError, StoreHeldError
from streamweave_lab.state.store import Checkpoint, EncodedState, Store
from streamweave_lab.state.stores.database import TransactionalStore
from streamweave_lab.state.stores.folder import FolderStore
from streamweave_lab.testing.laws import require

MakeStore = Callable[[], Store]

Damage = Callable[[int], object]
"""Damages the checkpoint with the given id."""


def check_store(make_store: MakeStore, damages: Mapping[str, Damage] | None = None) -> None:
    """Check that a store keeps everything that `Store` promises.

    Each call of `make_store` must open the same place, which is empty at first and keeps at least 10 checkpoints of a
    graph. `damages` are functions, by name, that damage the checkpoint with a given id without using the store, as a
    crash or a bad disk would. `damages_of` returns them for the stores of this package.

    Raises: AssertionError that says which promise the store breaks.
    """
    for check in (
        _empty_at_first,
        _returns_what_was_written,
        _ids_only_grow,
        _lists_newest_first,
        _prunes_old_ones,
        _separates_graphs,
        _failed_write_leaves_nothing,
        _two_writers_at_once,
        _one_lease_at_a_time,
        _lease_of_a_dead_run,
    ):
        check(make_store, f"check{check.__name__}")
    for name, damage in (damages or {}).items():
        _finds_damage(make_store, f"check-{name}".replace(" ", "-"), name, damage)


def example(graph: str, epoch: int = 1) -> Checkpoint:
    """Return a checkpoint that has something in every field."""
    state = {("EWR", epoch): (1.5, None), ("Malmö", 2): (float("inf"), b"\x00")}
    return Checkpoint(
        graph=graph,
        epoch=epoch,
        taken_at=1_700_000_000.25 + epoch,
        nodes={
            "delays": EncodedState.of(state, 3),  # 3 is the version of the state
            "x.y-z_1": EncodedState.of(list(range(300))),
            "empty": EncodedState.of(None),
        },
        positions={"departures": 4096 * epoch},
        config={"window": {"hours": 1.5}, "carriers": ["UA", "Å"], "secret": "**********"},
        config_sha256="ab" * 32,
        reason="interval",
    )


def _empty_at_first(make_store: MakeStore, graph: str) -> None:
    with closing(make_store()) as store:
        _require_equal(store.latest(graph), None, "latest() of a graph without checkpoints")
        _require_equal(store.list(graph), (), "list() of a graph without checkpoints")
        _require_raises(lambda: store.read(graph, 1), "read() of a missing checkpoint")
        require(store.verify(graph, 1) != (), "verify() of a missing checkpoint must say that it is missing")


def _returns_what_was_written(make_store: MakeStore, graph: str) -> None:
    written, store = example(graph), make_store()
    info = store.write(written)
    _require_equal(
        (info.problems, info.reason, info.taken_at), ((), "interval", written.taken_at), "the result of write()"
    )
    store.close()
    for again in (make_store(), store):  # a closed store may be used again
        _require_equal(again.latest(graph), replace(written, id=info.id), "latest() after opening the store again")
        _require_equal(again.read(graph, info.id), replace(written, id=info.id), "read() after opening the store again")
        _require_equal(again.verify(graph, info.id), (), "verify() of an undamaged checkpoint")
        again.close()


def _ids_only_grow(make_store: MakeStore, graph: str) -> None:
    with closing(make_store()) as store:
        ids = [store.write(example(graph)).id for _ in range(3)]
        store.prune(graph, 1)
    with closing(make_store()) as store:
        ids += [store.write(example(other)).id for other in (graph, f"{graph}2")]
        ids.append(store.write(replace(example(graph), id=ids[-1] + 10)).id)  # a caller may choose a higher id itself
        ids.append(store.write(example(graph)).id)
        require(ids[0] > 0, f"the first id is {ids[0]}; it must be at least 1")
        require(ids == sorted(set(ids)), f"ids must grow, also after pruning and reopening; they were {ids}")
        _require_raises(
            lambda: store.write(replace(example(graph), id=ids[-1])), "write() with an id that is already used"
        )


def _lists_newest_first(make_store: MakeStore, graph: str) -> None:
    with closing(make_store()) as store:
        infos = [store.write(example(graph, epoch)) for epoch in (1, 2, 3)]
        _require_equal(store.list(graph), tuple(reversed(infos)), "list()")


def _prunes_old_ones(make_store: MakeStore, graph: str) -> None:
    with closing(make_store()) as store:
        ids = [store.write(example(graph)).id for _ in range(5)]
        _require_equal(sorted(store.prune(graph, 2)), ids[:3], "the result of prune(keep=2)")
        _require_equal([info.id for info in store.list(graph)], [ids[4], ids[3]], "the list of ids after prune(keep=2)")
        _require_raises(lambda: store.read(graph, ids[0]), "read() of a pruned checkpoint")
        _require_equal(store.prune(graph, 2), (), "the result of a second prune(keep=2)")
        _require_raises(lambda: store.prune(graph, 0), "prune(keep=0)", ValueError)


def _separates_graphs(make_store: MakeStore, graph: str) -> None:
    store, other = make_store(), f"{graph}.other"
    first = store.write(example(graph)).id
    second = [store.write(example(other)).id for _ in range(3)]
    store.prune(other, 1)
    _require_equal(
        [info.id for info in store.list(graph)], [first], "the list of ids, with another graph in the store,"
    )
    latest = store.latest(graph)
    _require_equal(latest and latest.id, first, "the id of latest(), with another graph in the store,")
    _require_raises(lambda: store.read(graph, second[-1]), "read() of another graph's checkpoint")
    store.close()


def _failed_write_leaves_nothing(make_store: MakeStore, graph: str) -> None:
    with closing(make_store()) as store:
        info = store.write(example(graph))
        not_json = replace(example(graph), config={"not JSON": object()})
        _require_raises(lambda: store.write(not_json), "write() of a configuration that is not JSON")
        _require_equal([one.id for one in store.list(graph)], [info.id], "the list of ids after a failed write()")
        require(store.write(example(graph)).id > info.id, "write() must work again after a failed one")


def _two_writers_at_once(make_store: MakeStore, graph: str) -> None:
    stores = (make_store(), make_store())
    with ThreadPoolExecutor(4) as threads:
        ids = list(threads.map(lambda n: stores[n % 2].write(example(graph, n)).id, range(8)))
    _require_equal(len(set(ids)), 8, "the number of different ids after 8 writes by two stores in four threads")
    for store in stores:
        _require_equal(
            {info.id for info in store.list(graph)}, set(ids), "the set of ids after two stores have written"
        )
        _require_equal(
            [info.problems for info in store.list(graph)], [()] * 8, "the list of problems after two have written"
        )
        store.close()


def _one_lease_at_a_time(make_store: MakeStore, graph: str) -> None:
    first, second = make_store(), make_store()
    lease = first.hold(graph)
    written = lease.write(example(graph))
    _require_equal([info.id for info in first.list(graph)], [written.id], "the list of ids after a write() by a lease")
    _require_raises(lambda: second.hold(graph), "hold() of a graph that another run holds", StoreHeldError)
    _require_raises(lambda: first.hold(graph), "a second hold() by the same store", StoreHeldError)
    other = second.hold(f"{graph}.other")
    other.write(example(f"{graph}.other"))
    other.leave()
    lease.leave()
    lease.leave()  # leaving twice must do no harm
    after = second.hold(graph)
    require(after.write(example(graph, 2)).id > written.id, "ids must grow from one lease to the next")
    _require_raises(lambda: lease.write(example(graph, 3)), "write() by a lease that was left", StoreHeldError)
    _require_equal(len(first.list(graph)), 2, "the number of checkpoints after a refused write()")
    after.leave()
    for store in (first, second):
        store.close()


def _lease_of_a_dead_run(make_store: MakeStore, graph: str) -> None:
    with closing(make_store()) as store:
        is_alive = True
        old = store.hold(graph, lambda: is_alive)  # the function tells the store whether the holder still lives
        old.write(example(graph))
        is_alive = False
        new = store.hold(graph)
        _require_raises(
            lambda: old.write(example(graph, 2)), "write() by a lease that another run has taken over", StoreHeldError
        )
        new.write(example(graph, 3))
        _require_equal(
            [info.epoch for info in store.list(graph)], [3, 1], "the list of epochs after another run has taken over"
        )
        new.leave()


def _finds_damage(make_store: MakeStore, graph: str, name: str, damage: Damage) -> None:
    """Damage the newest of three checkpoints, and check that the store reports it and falls back to the second."""
    with closing(make_store()) as store:
        old, middle, new = (store.write(example(graph, epoch)).id for epoch in (1, 2, 3))
    damage(new)
    with closing(make_store()) as store:
        latest = store.latest(graph)
        _require_equal(
            latest and latest.id, middle, f"{name}: the id of latest(), which must skip damaged checkpoints,"
        )
        skipped = latest.passed_over if latest else ()  # a text for each damaged checkpoint that was newer
        require(
            len(skipped) == 1 and str(new) in skipped[0],
            f"{name}: latest() must name the damaged checkpoint in passed_over, which is {skipped}",
        )
        _require_raises(lambda: store.read(graph, new), f"{name}: read() of the damaged checkpoint")
        require(store.verify(graph, new) != (), f"{name}: verify() must say what is damaged")
        problems = {info.id: bool(info.problems) for info in store.list(graph)}
        _require_equal(problems, {new: True, middle: False, old: False}, f"{name}: which ids have problems in list()")
        _require_equal(
            store.prune(graph, 1), (old,), f"{name}: the result of prune(keep=1), which counts undamaged ones only,"
        )
        newest = store.write(example(graph, 4)).id
        require(newest > new, f"{name}: the id of a damaged checkpoint must not be used again")
        deleted = tuple(sorted((new, middle), reverse=True))
        _require_equal(store.prune(graph, 1), deleted, f"{name}: the result of prune(keep=1) after a newer checkpoint")


def _require_equal(actual: Any, expected: Any, what: str) -> None:
    require(actual == expected, f"{what} is {actual!r}; it must be {expected!r}")


def _require_raises(call: Callable[[], object], what: str, error: type[Exception] = StateError) -> None:
    try:
        result = call()
    except error:
        return
    raise AssertionError(f"{what} must raise {error.__name__}; it returned {result!r}")


# --- Damaging checkpoints as crashes and bad disks do ---


def damages_of(store: Store) -> dict[str, Damage]:
    """Return functions, by name, that each damage the checkpoint with a given id in a store of this package.

    They fit checkpoints like those that `check_store` writes. Raises: TypeError for a store of another kind.
    """
    if isinstance(store, FolderStore):
        return _folder_damages(Path(store.base), "" if store.shard is None else f"shard_{store.shard}")
    if isinstance(store, TransactionalStore):
        return _database_damages(store)
    kind = type(store).__name__
    raise TypeError(f"damages_of knows only the stores of this package; for a {kind}, write such functions yourself")


def _folder_damages(base: Path, shard: str) -> dict[str, Damage]:
    """Return the damages for a FolderStore, whose files are in `base/<id>/<shard>/`. `shard` may be empty."""
    changes: dict[str, Callable[[Path], object]] = {
        "{} is missing": Path.unlink,
        "{} is cut short": lambda path: path.write_bytes(path.read_bytes()[:-5]),
        "a bit of {} is flipped": lambda path: path.write_bytes(_flipped(path.read_bytes())),
    }
    # "delays" is a node of the checkpoint that `example` makes.
    files = ("delays.bin", "manifest.json", "metadata.json", "COMMITTED")
    return {
        how.format(file): _file_damage(base, shard, file, change) for file in files for how, change in changes.items()
    }


def _file_damage(base: Path, shard: str, file: str, change: Callable[[Path], object]) -> Damage:
    return lambda checkpoint_id: change(base / str(checkpoint_id) / shard / file)


def _database_damages(store: TransactionalStore) -> dict[str, Damage]:
    """Return the damages for a store in an SQL database."""
    statements = {
        "a state is missing": "DELETE FROM streamweave_states WHERE checkpoint = ? AND node = 'delays'",
        "all states are missing": "DELETE FROM streamweave_states WHERE checkpoint = ?",
        "a state is cut short": "UPDATE streamweave_states SET data = substr(data, 2) WHERE checkpoint = ?",
        "the manifest is empty": "UPDATE streamweave_checkpoints SET manifest = substr(manifest, 1, 0) WHERE id = ?",
        "the checksum is another": "UPDATE streamweave_checkpoints SET sha256 = 'ab' WHERE id = ?",
    }
    flipped = {  # the table, the column to damage, and the column with the checkpoint's id
        "a bit of the states is flipped": ("streamweave_states", "data", "checkpoint"),
        "a bit of the manifest is flipped": ("streamweave_checkpoints", "manifest", "id"),
    }
    damages: dict[str, Damage] = {how: partial(_execute, store, statement) for how, statement in statements.items()}
    return damages | {how: partial(_flip, store, table, column, key) for how, (table, column, key) in flipped.items()}


def _execute(store: TransactionalStore, statement: str, checkpoint_id: int) -> None:
    with store.transaction() as db:
        db.execute(statement, (checkpoint_id,))
    store.close()


def _flip(store: TransactionalStore, table: str, column: str, key: str, checkpoint_id: int) -> None:
    """Flip a bit in one column of each row of a checkpoint."""
    with store.transaction() as db:
        select = f"SELECT {column} FROM {table} WHERE {key} = ?"  # noqa: S608 - the names are our constants
        update = f"UPDATE {table} SET {column} = ? WHERE {key} = ? AND {column} = ?"  # noqa: S608 - as above
        rows = db.execute(select, (checkpoint_id,)).fetchall()
        db.executemany(update, [(_flipped(data), checkpoint_id, data) for (data,) in rows])
    store.close()


def _flipped(data: bytes) -> bytes:
    """Return the data with one bit in the middle flipped."""
    middle = len(data) // 2
    return data[:middle] + bytes([data[middle] ^ 4]) + data[middle + 1 :]
