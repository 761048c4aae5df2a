"""Go back in the journal of 769be4a. It is in the search path, and knows each row by its place and its transaction."""
# ruff: noqa: S608 - every name in a statement is a constant or quoted

from __future__ import annotations

from streamweave_lab.connectors.sql.postgres.journal import SNAPSHOTS_KEPT, Later, too_old
from streamweave_lab.connectors.sql.postgres.rights import lacking
from streamweave_lab.connectors.sql.postgres.target import Target
from streamweave_lab.state.stores.database import Database


def check(db: Database, writer: str, snapshot: int) -> int | None:
    """Return the last snapshot of `writer`, or None if it is not here. Raises: StateError if `snapshot` is too old."""
    (oid,) = db.execute("SELECT to_regclass('_streamweave_writers')::oid::bigint").fetchone()
    if oid is None or lacking(db, oid, "SELECT"):
        return None
    found = db.execute("SELECT snapshot FROM _streamweave_writers WHERE writer = ?", (writer,)).fetchone()
    if found is not None and found[0] - SNAPSHOTS_KEPT > snapshot:
        raise too_old()
    return None if found is None else int(found[0])


def go_back(db: Database, target: Target, writer: str, snapshot: int, *, keep: bool) -> Later:
    """Delete or `keep` the rows that were written after `snapshot`, and let the earlier run write no more."""
    if (last := check(db, writer, snapshot)) is None:
        return Later()
    db.execute("UPDATE _streamweave_writers SET run = '' WHERE writer = ?", (writer,))
    later, arguments = "FROM _streamweave_rows WHERE writer = ? AND snapshot >= ?", (writer, snapshot)
    sums = "coalesce(max(snapshot), -1), coalesce(sum(cardinality(places)), 0)"
    newest, rows = db.execute(f"SELECT {sums} {later}", arguments).fetchone()
    deleted = 0
    if rows and not keep and target.stores_rows:
        (deleted,) = db.execute(
            f"""WITH later AS (DELETE {later} RETURNING *),
                ours AS (SELECT part, transaction, unnest(places) AS place FROM later),
                gone AS (DELETE FROM {target.sql} AS t USING ours
                    WHERE t.ctid = ours.place AND t.tableoid = ours.part AND t.xmin::text = ours.transaction
                    RETURNING 1)
            SELECT count(*) FROM gone""",
            arguments,
        ).fetchone()
    return Later(max(last, newest), rows, rows, deleted)
