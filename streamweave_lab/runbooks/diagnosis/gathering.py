"""Look at the address and the store of a service. This changes nothing."""

from __future__ import annotations

import asyncio
import os
from contextlib import closing, suppress
from dataclasses import replace

from streamweave_lab.clock import SYSTEM_CLOCK
from streamweave_lab.errors import MissingExtraError, RemoteError, StateError
from streamweave_lab.http.client import client, decoding
from streamweave_lab.http.client.client import HttpClient, RefusedRequest
from streamweave_lab.http.client.remote_run import read_status
from streamweave_lab.recording.past import PastRun, recent_past_in
from streamweave_lab.recording.reading import Record, holder_of, read_record
from streamweave_lab.recording.recorder import BEHIND_SECONDS
from streamweave_lab.runbooks.diagnosis.findings import Diagnosis
from streamweave_lab.runbooks.diagnosis.observations import PATIENCE, Sight
from streamweave_lab.runbooks.diagnosis.obstacles import obstacle_of
from streamweave_lab.runbooks.diagnosis.ranking import judge
from streamweave_lab.showing import how_many, instant
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.record_storage import record_storage_of
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import Status
from streamweave_lab.status.run_end import RunEnd

_ANSWER_SECONDS = 15.0

Place = str | os.PathLike[str]


async def diagnose(
    url: str = "",
    store: Place = "",
    *,
    log: str = "",
    graph: str = "",
    token_file: Place = "",
    ca_file: Place = "",
    patience: float = PATIENCE,
) -> Diagnosis:
    """Return what is wrong with the service at `url`, with the store at a path or URL, or with `log` as its log's text.

    Each of the three may be missing. What cannot be read is said in the result, and raises no error. `graph` is needed
    if several graphs use the store. A bottleneck or a growing lag counts if it has lasted for `patience` seconds. The
    run's own last minutes show that; a run that is younger, or does not tell them, is watched.

    What counts as a cause:

    - A bottleneck counts after 10 s, unless the run keeps up or works off a stock. A lag counts if it grows and is a
      minute long.
    - A source is silent after the time that `quiet=` allows, or after a minute if it holds other sources back.
    - One lost item counts. Late or refused items that a port keeps count above 1 %, and items without a match above 25
      %.
    - Suspends and drains are a `restart loop` only at the sixth new start within 30 minutes.
    - A call that hung until a drain or suspend timed out is the root cause until a later run works.

    The root cause comes first, and wrong results come before a crash that was repaired. A trouble becomes a hint when a
    run has gone back to a checkpoint from before it, if all sinks are effectively once. Hints also name new code, new
    settings, a `Filter` that suddenly lets nothing pass, and small or old troubles. A store that lacks the run at `url`
    is named and left out.

    Raises: ValueError if `url` is not an address, or `ca_file` cannot be used.
    """
    sight = Sight(SYSTEM_CLOCK.wall(), log=log, patience=patience)
    if url:
        sight = await _with_address(sight, client.address(url), token_file, client.trusted(ca_file or True))
    if store:
        name = graph or (sight.status.graph if sight.status else None)
        sight = await asyncio.to_thread(with_store, sight, os.fspath(store), name)
    if log:
        sight = _noted(sight, f"the log: {how_many(len(log.splitlines()), 'line')}")
    return judge(sight if sight.status else replace(sight, now=SYSTEM_CLOCK.wall()))


async def _with_address(sight: Sight, url: str, token_file: Place, trusted: client.Trusted) -> Sight:
    try:
        bearer = client.bearer(None, token_file or None)
        status = await read_status(url, bearer, trusted, _ANSWER_SECONDS)
        past = await _past(HttpClient(url, bearer, trusted))
        if status.ended_at is None and (not past or status.uptime < sight.patience):
            await asyncio.sleep(sight.patience - (status.uptime if past else 0.0))
            past = await _past(HttpClient(url, bearer, trusted)) or _alone(status)
        # The Status is asked for last, so that no moment of the past is newer.
        status = await read_status(url, bearer, trusted, _ANSWER_SECONDS)
    except RemoteError as error:
        sight = replace(sight, obstacle=obstacle_of(error), address_problem=str(error))
        return _noted(sight, f"{url}: no Status")
    sight = replace(sight, now=status.taken_at, status=status, past=past)
    return _noted(sight, f"{url}: the Status, and {_extent(sight.runs)}")


async def _past(http: HttpClient) -> tuple[PastRun, ...]:
    """Return the last minutes and the earlier runs; nothing if the process does not tell them, as an older release."""
    try:
        return decoding.past(await http.get("/past", seconds=_ANSWER_SECONDS)).runs
    except (RemoteError, RefusedRequest):
        return ()
    finally:
        await http.close()


def _alone(status: Status) -> tuple[PastRun, ...]:
    return (PastRun(RunEnd("running"), status),)


def with_store(sight: Sight, place: str, graph: str | None) -> Sight:
    """Return a sight with what the store at a path or URL tells. This blocks."""
    try:
        record = read_record(place, graph)
    except (StateError, MissingExtraError) as error:
        if "://" in place and is_outage(error):
            sight = replace(sight, store_problem=str(error))
        return replace(sight, doubts=(*sight.doubts, f"the store tells nothing: {error}"))
    if sight.status is not None and (other := _other_run(sight.status, record)):
        said = f"the store is left out, because the address and the store are of different runs: {other}"
        return replace(sight, doubts=(*sight.doubts, said))
    past = recent_past_in(record).runs
    sight = _noted(sight, f"the record in {record.where}: {_extent(past)}")
    # The process that answers has the same earlier runs, and more of its own last minutes.
    sight = replace(sight, past=sight.past or past, recorded_ends=record.ends, doubts=(*sight.doubts, *record.problems))
    with suppress(StateError, OSError), closing(as_store(place, must_exist=True)) as opened:
        sight = replace(sight, is_held=holder_of(opened, record.graph) is not None)
        if record.ends[-1].how != "running":
            sight = replace(sight, damage=_damage(opened, record.graph))
        if (shelf := record_storage_of(opened)) is not None:
            with closing(shelf):
                sight = replace(sight, free_bytes=shelf.free_bytes())
    return sight


def _other_run(status: Status, record: Record) -> str:
    """Return what shows that a record is not that of the run with this Status; nothing if it may be."""
    if record.graph != status.graph:
        return f"the address has the graph {status.graph!r}, and {record.where} has {record.graph!r}"
    if status.started_at is None or status.uptime < BEHIND_SECONDS or record.problems:
        return ""
    if any(end.started_at == status.started_at for end in record.ends):
        return ""
    return (
        f"the run at the address began at {instant(int(status.started_at))}, and is not in {record.where}, whose last "
        f"run {record.ends[-1].sentence}. Give the run's --checkpoint; if this is it, the run writes no record there"
    )


def _damage(store: Store, graph: str) -> str:
    try:
        store.latest(graph)
    except StateError as error:
        return str(error) if " is damaged" in str(error) else ""
    return ""


def _extent(runs: tuple[PastRun, ...]) -> str:
    if not runs:
        return "no figures"
    first = (*runs[0].moments, runs[0].last)[0]
    moments = sum(len(run.moments) + 1 for run in runs)
    return f"{how_many(moments, 'moment')} of {how_many(len(runs), 'run')} since {instant(int(first.taken_at))}"


def _noted(sight: Sight, what: str) -> Sight:
    return replace(sight, looked_at=(*sight.looked_at, what))
