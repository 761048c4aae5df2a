"""`diagnose`: gather the facts about a service from its address, store and log, and have `judge` name the cause.

All I/O of a diagnosis is here, and it only reads. Each step returns a copy of the `Observations` with more facts. The
HTTP address gives the present Status (the document that describes a run) and recent samples of it, called moments. The
checkpoint store has the record, in which runs keep such samples and how they ended, so it also serves when the service
is down. A place that cannot be read is noted in the result, as an `obstacle` (the address) or among the `doubts`
(the store).
"""

from __future__ import annotations

import asyncio
import os
from contextlib import closing, suppress
from dataclasses import replace

from streamweave_lab.errors import MissingExtraError, NotAllowedError, RemoteError, StateError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import how_many, instant
from streamweave_lab.http.client import client, decoding
from streamweave_lab.http.client.client import RefusedRequest
from streamweave_lab.http.client.leader import RunClient
from streamweave_lab.http.client.remote_run import read_status
from streamweave_lab.recording.past import PastRun, recent_past_in
from streamweave_lab.recording.reading import Record, holder_of, read_record
from streamweave_lab.recording.recorder import BEHIND_SECONDS
from streamweave_lab.runbooks.diagnose.findings import Diagnosis
from streamweave_lab.runbooks.diagnose.observations import PATIENCE, Observations
from streamweave_lab.runbooks.diagnose.ranking import judge
from streamweave_lab.state.file_errors import is_outage
from streamweave_lab.state.find_store import as_store
from streamweave_lab.state.outages import problem_code
from streamweave_lab.state.record_storage import record_storage_of
from streamweave_lab.state.store import Store
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.incidents.texts import Incidents
from streamweave_lab.status.run_end import RunEnd
from streamweave_lab.status.shards.parts import stands_by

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

    - An incident of the run counts if it is trouble, also while it is muted. A mere change is a hint.
    - A bottleneck counts after 10 s, unless the run keeps up or its input is finite. A lag counts if it grows and is a
      minute long.
    - A source is silent after the time that `quiet=` allows, or after a minute if it holds other sources back.
    - One lost item counts. Late or refused items that a port keeps count above 1 %, and items without a match
      above 25 %.
    - A process ran `out of memory` if a MemoryError ended it, or if it was killed above 75 % of its limit or within
      a minute of reaching it.
    - Suspends and drains are a `restart loop` only at the sixth new start within 30 minutes.
    - A call that hung until a drain or suspend timed out is the root cause until a later run works.

    The root cause comes first, and wrong results come before a crash that was repaired. A trouble becomes a hint when a
    run has gone back to a checkpoint from before it, if all sinks are effectively once. Hints also name new code, new
    settings, and small or old troubles. A store that lacks the run at `url` is named and left out.

    Raises: ValueError if `url` is not an address, or `ca_file` cannot be used.
    """
    observed = Observations(SYSTEM_CLOCK.wall(), log=log, patience=patience)
    if url:
        # Without `ca_file`, True stands for the default certificates.
        observed = await _with_address(observed, client.address(url), token_file, client.trusted(ca_file or True))
    if observed.status is not None and stands_by(observed.status):  # the store tells of another process
        doubt = "a standby does not know how the run is; give the address of the coordinator, or only the store"
        return judge(replace(observed, past=(), log="", doubts=(doubt,)))
    if store:
        graph_name = graph or (observed.status.graph if observed.status else None)
        observed = await asyncio.to_thread(with_store, observed, os.fspath(store), graph_name)
    if log:
        observed = _note_as_read(observed, f"the log: {how_many(len(log.splitlines()), 'line')}")
    if observed.status is None:  # otherwise `now` is the time of the Status, by the service's clock
        observed = replace(observed, now=SYSTEM_CLOCK.wall())
    return judge(observed)


async def _with_address(observed: Observations, url: str, token_file: Place, trusted: client.Trusted) -> Observations:
    """Return the observations with the Status and the recent past from `url`, or with the reason why it gave none."""
    try:
        bearer = client.bearer(None, token_file or None)  # the token from the file, or else from the environment
        status = await read_status(url, bearer, trusted, _ANSWER_SECONDS)
        past = await _fetch_past(RunClient(url, bearer, trusted))
        if status.ended_at is None and not stands_by(status) and (not past or status.uptime < observed.patience):
            # There is too little history to tell what lasts, so watch the run for the rest of `patience`.
            known_seconds = status.uptime if past else 0.0
            await asyncio.sleep(observed.patience - known_seconds)
            past = await _fetch_past(RunClient(url, bearer, trusted)) or (PastRun(RunEnd("running"), status),)
        incidents = await _fetch_incidents(RunClient(url, bearer, trusted))
        # The Status is asked for last, so that no moment of the past is newer.
        status = await read_status(url, bearer, trusted, _ANSWER_SECONDS)
    except RemoteError as error:
        observed = replace(
            observed,
            obstacle=obstacle_of(error),
            address_problem=str(error),
            is_port_closed=error.problem_code == "closed",
        )
        return _note_as_read(observed, f"{url}: no Status")
    observed = replace(observed, now=status.taken_at, status=status, past=past, incidents=incidents)
    return _note_as_read(observed, f"{url}: the Status, and {_describe_history(observed.runs)}")


async def _fetch_past(http: RunClient) -> tuple[PastRun, ...]:
    """Return the samples of the last minutes and of earlier runs; nothing from an old release without /past."""
    try:
        return decoding.past(await http.get("/past", seconds=_ANSWER_SECONDS)).runs
    except (RemoteError, RefusedRequest):
        return ()
    finally:
        await http.close()


async def _fetch_incidents(http: RunClient) -> tuple[IncidentStatus, ...]:
    """Return the open and the ended incidents; nothing from an old release without /incidents."""
    try:
        return decoding.read(Incidents, await http.get("/incidents", seconds=_ANSWER_SECONDS), "incidents").incidents
    except (RemoteError, RefusedRequest):
        return ()
    finally:
        await http.close()


def obstacle_of(error: RemoteError) -> str:
    """Return why a request has failed: the `problem_code` of its error, "token", or "silence" if nothing answers."""
    if error.problem_code and error.problem_code != "closed":
        return error.problem_code
    return "token" if isinstance(error, NotAllowedError) else "silence"


def with_store(observed: Observations, place: str, graph: str | None) -> Observations:
    """Return the observations with the facts from the store at a path or URL. This blocks."""
    try:
        record = read_record(place, graph)
    except (StateError, MissingExtraError) as error:
        if "://" in place and is_outage(error):
            observed = replace(observed, store_problem=str(error), store_problem_code=problem_code(error))
        return replace(observed, doubts=(*observed.doubts, f"the store tells nothing: {error}"))
    if observed.status is not None and (mismatch := _mismatch(observed.status, record)):
        doubt = f"the store is left out, because the address and the store are of different runs: {mismatch}"
        return replace(observed, doubts=(*observed.doubts, doubt))
    past = recent_past_in(record).runs
    observed = _note_as_read(observed, f"the record in {record.where}: {_describe_history(past)}")
    # Prefer the past from the address: it has the same earlier runs, and more of the last minutes.
    observed = replace(
        observed, past=observed.past or past, recorded_ends=record.ends, doubts=(*observed.doubts, *record.problems)
    )
    observed = replace(observed, incidents=observed.incidents or tuple(record.incidents))
    with suppress(StateError, OSError), closing(as_store(place, must_exist=True)) as store:
        # The store is "held" if some process has its lock.
        observed = replace(observed, is_held=holder_of(store, record.graph) is not None)
        if record.ends[-1].how != "running":
            observed = replace(observed, damage=_damage_message(store, record.graph))
        if (record_storage := record_storage_of(store)) is not None:
            with closing(record_storage):
                observed = replace(observed, free_bytes=record_storage.free_bytes())
    return observed


def _mismatch(status: Status, record: Record) -> str:
    """Return why a record cannot be that of the run with this Status; an empty text if it may be."""
    if record.graph != status.graph:
        return f"the address has the graph {status.graph!r}, and {record.where} has {record.graph!r}"
    if status.started_at is None or status.uptime < BEHIND_SECONDS or record.problems:
        return ""  # the run may be too young to have written to the record, or its entries may be unreadable
    if any(end.started_at == status.started_at for end in record.ends):
        return ""
    return (
        f"the run at the address began at {instant(int(status.started_at))}, and is not in {record.where}, whose last "
        f"run {record.ends[-1].sentence}. Give the run's --checkpoint; if this is it, the run writes no record there"
    )


def _damage_message(store: Store, graph: str) -> str:
    """Return the error message if damage keeps a run from resuming from the store; otherwise an empty text."""
    try:
        store.latest(graph)
    except StateError as error:
        return str(error) if problem_code(error) == "damaged" else ""
    return ""


def _describe_history(runs: tuple[PastRun, ...]) -> str:
    """Return how much history there is, such as "40 moments of 2 runs since …"."""
    if not runs:
        return "no figures"
    first = (*runs[0].moments, runs[0].last)[0]
    moments = sum(len(run.moments) + 1 for run in runs)  # with the last Status of each
    return f"{how_many(moments, 'moment')} of {how_many(len(runs), 'run')} since {instant(int(first.taken_at))}"


def _note_as_read(observed: Observations, line: str) -> Observations:
    """Return the observations with one more line in their list of what was read."""
    return replace(observed, looked_at=(*observed.looked_at, line))
