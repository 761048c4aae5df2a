"""Resume a PostgresTable from a checkpoint of an earlier release, whose journal of written rows had another format.

A resumed run deletes the rows that it wrote after its checkpoint. It asks this old journal as well as the present one
in `journal.py`. A *writer* is the name of the sink in one run, and a *snapshot* is the number of a checkpoint. The old
journal is two tables in the search path:

    _streamweave_writers    each writer's last `snapshot`, and the `run` that may write as it
    _streamweave_rows       for rows written after a `snapshot`: their partition (`part`), `transaction`, and ctids
                            (`places`), which are PostgreSQL's physical addresses of rows

All work happens in the caller's transaction, so after a crash it can be repeated.
"""
# ruff: noqa: S608 - every name in a statement is a constant or quoted

from __future__ import annotations

from streamweave_lab.connectors.sql.postgres.journal import SNAPSHOTS_KEPT, Later, too_old
from streamweave_lab.connectors.sql.postgres.rights import lacking
from streamweave_lab.connectors.sql.postgres.target import Target
from streamweave_lab.state.stores.database import Database


def check(db: Database, writer: str, snapshot: int) -> int | None:
    """Return the last snapshot of `writer`, or None if it is not here. Raises: StateError if `snapshot` is too old."""
    (oid,) = db.execute("SELECT to_regclass('_streamweave_writers')::oid::bigint").fetchone()
    if oid is None or lacking(db, oid, "SELECT"):  # there is no old journal, or the role may not read it
        return None
    row = db.execute("SELECT snapshot FROM _streamweave_writers WHERE writer = ?", (writer,)).fetchone()
    if row is None:
        return None
    (last_snapshot,) = row
    if last_snapshot - SNAPSHOTS_KEPT > snapshot:  # the journal no longer reaches back so far
        raise too_old()
    return int(last_snapshot)


def go_back(db: Database, target: Target, writer: str, snapshot: int, *, keep: bool) -> Later:
    """Delete or `keep` the rows that were written after `snapshot`, and let the earlier run write no more.

    `target` is the sink's table. The result has the newest snapshot, and counts the later rows and the deleted ones.
    """
    last_snapshot = check(db, writer, snapshot)
    if last_snapshot is None:
        return Later()
    db.execute("UPDATE _streamweave_writers SET run = '' WHERE writer = ?", (writer,))
    later = "FROM _streamweave_rows WHERE writer = ? AND snapshot >= ?"
    arguments = (writer, snapshot)
    sums = "coalesce(max(snapshot), -1), coalesce(sum(cardinality(places)), 0)"
    newest, rows = db.execute(f"SELECT {sums} {later}", arguments).fetchone()
    deleted = 0
    if rows and not keep and target.stores_rows:  # a view has no ctids
        # A ctid may have been reused, so a row is ours only if its transaction matches too.
        (deleted,) = db.execute(
            f"""WITH later AS (DELETE {later} RETURNING *),
                ours AS (SELECT part, transaction, unnest(places) AS place FROM later),
                gone AS (DELETE FROM {target.sql} AS t USING ours
                    WHERE t.ctid = ours.place AND t.tableoid = ours.part AND t.xmin::text = ours.transaction
                    RETURNING 1)
            SELECT count(*) FROM gone""",
            arguments,
        ).fetchone()
    return Later(snapshot=max(last_snapshot, newest), sent=rows, stored=rows, deleted=deleted)
