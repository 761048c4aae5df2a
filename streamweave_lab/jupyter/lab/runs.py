"""List the runs of this kernel for JupyterLab's side panel, and carry out its buttons. Works from any thread.

The list has the kernel's own runs and the *attached* ones, which are in other processes. A *verb* is an operation such
as "pause" or "drain". Runs that replace each other form a *series*, of which older ended runs are not listed.
"""

from __future__ import annotations

from concurrent.futures import Future
from dataclasses import dataclass, field, replace
from secrets import token_hex
from typing import Any, Literal, NotRequired, TypedDict, cast
from weakref import WeakKeyDictionary

from streamweave_lab.engine.base_run import BaseRun
from streamweave_lab.engine.protocol import Run, Verb
from streamweave_lab.engine.registry import runs
from streamweave_lab.errors import StreamweaveError
from streamweave_lab.helpers.actor import acting
from streamweave_lab.helpers.showing import duration, how_many, show_error, show_text, some_of
from streamweave_lab.http.client.attached import attached
from streamweave_lab.jupyter.incidents import texts_of, title_of, tone_of
from streamweave_lab.jupyter.lab.rate import RunRate
from streamweave_lab.jupyter.messages import Plain
from streamweave_lab.status.diagnosis.in_flight import waiting_in
from streamweave_lab.status.document import Status
from streamweave_lab.status.ending import ENDED, ending
from streamweave_lab.status.findings import USUAL_TIMEOUT, drain_warning, enough_seconds
from streamweave_lab.status.incidents.incident import IncidentStatus
from streamweave_lab.status.incidents.standing import incidents_of
from streamweave_lab.status.signals.overview import Figure, overview

Button = Literal["pause", "resume", "suspend", "drain", "stop"]
Tone = Literal["failed", "trouble", "running", "paused", "ended"]

_BUTTONS: dict[str, tuple[Button, ...]] = {  # by the state of the run
    "created": ("stop",),
    "starting": ("stop",),
    "running": ("pause", "suspend", "drain"),
    "paused": ("resume", "suspend", "drain"),
    "draining": ("stop",),
    "suspending": ("stop",),
}


class PanelIncident(TypedDict):
    """An open incident, as the panel shows it."""

    id: str
    """It stays the same while the figures in the text change, and if the incident soon returns."""
    title: str
    text: str
    quiet: NotRequired[bool]
    """Whether it is a mere change, or muted. An older package does not say."""


class DrainWarning(TypedDict):
    """Why a drain with the usual time limit would drop items, and the seconds that are enough."""

    text: str
    enough: float


class PanelRow(TypedDict):
    """What the side panel shows of a run."""

    key: str
    name: str
    series: str
    """What it shares with the runs that replace it."""
    ended: bool
    word: str
    tone: Tone
    why: str
    facts: str
    started: float | None
    figures: list[Plain[Figure]]
    findings: list[PanelIncident]
    """Extensions of earlier releases know the incidents by this name."""
    note: str
    verbs: list[Button]
    late: DrainWarning | None


@dataclass
class _PanelState:
    """The panel's own state for one run."""

    key: str = field(default_factory=lambda: token_hex(8))
    """Differs for each run, so that a button never reaches a newer run of the same name."""
    note: str = ""
    """The outcome of the last press of a button, as the row shows it."""
    dismissed: bool = False
    rate: RunRate = field(default_factory=RunRate)


_ENTRIES: WeakKeyDictionary[object, _PanelState] = WeakKeyDictionary()


def rows() -> list[PanelRow]:
    """Return what the side panel shows of each run: in this kernel, on workers and in attached processes."""
    known = [(run, entry, run.status()) for run, entry in _entries().items()]
    by_start = sorted(known, key=lambda each: each[2].started_at or 0.0)
    newest = {_series(run): run for run, _entry, _status in by_start}
    for run, entry, status in known:
        # An ended run is hidden once the user has dismissed it, or its series has a newer one. An attached process can
        # be started again after its end, and then its row comes back.
        entry.dismissed = status.state in ENDED and (entry.dismissed or newest[_series(run)] is not run)
    return [_row(run, entry, status) for run, entry, status in known if not entry.dismissed]


def find(key: str) -> Run:
    """Return the run of a row. Raises: StreamweaveError if it is gone."""
    for run, entry in _entries().items():
        if entry.key == key:
            return run
    raise StreamweaveError("This run was replaced or released. Choose a run in the side panel.")


def press(key: str, verb: Verb, timeout: float | None = None) -> None:
    """Ask a run for a verb without waiting; its row shows the outcome. `timeout` is the time limit of a drain.

    Raises: StreamweaveError if the run is gone, or does not have this button now.
    """
    run = find(key)
    entry, status = _entry(run), run.status()
    if verb not in _buttons(status):
        raise StreamweaveError(f"Run {run.name!r} is {status.state}, and has no button {verb!r} now.")

    def note(request: Future[Any]) -> None:
        error = None if request.cancelled() else request.exception()
        entry.note = "" if error is None else f"Could not {verb}: {show_text(error) or show_error(error)}"

    with acting("button"):  # the run's events name this as the author
        request = run.ask(verb) if timeout is None else run.ask(verb, timeout=timeout)
    entry.note = f"Asked to {verb}."
    request.add_done_callback(note)


def dismiss(key: str) -> None:
    """Remove the row of an ended run; the run stays as it is. Raises: StreamweaveError if it is active or gone."""
    run = find(key)
    if (state := run.status().state) not in ENDED:
        raise StreamweaveError(f"Run {run.name!r} is {state}. It can be dismissed when it has ended.")
    _entry(run).dismissed = True


def _entries() -> dict[Run, _PanelState]:
    known: list[Run] = [*runs().values(), *attached().values()]
    return {run: _entry(run) for run in known}


def _entry(run: Run) -> _PanelState:
    """Return the entry of a run. Its key is the run's `record`, the summary that stands in for a freed run."""
    return _ENTRIES.setdefault(run.record if isinstance(run, BaseRun) else run, _PanelState())


def _series(run: Run) -> str:
    """Return what a run shares with those that replace it: its name, or the address of an attached process."""
    url: str = getattr(run, "url", "")
    # A run on workers has a "cluster:" address, but belongs to this kernel.
    return url if url and not url.startswith("cluster:") else run.name


def _row(run: Run, entry: _PanelState, status: Status) -> PanelRow:
    word, tone, why = _state(status)
    items = sum(node.items_out.get("out", 0) for node in status.nodes if node.role == "source")
    facts = [f"{how_many(items, 'item')} read", f"up {duration(status.uptime)}", _place(run, status)]
    is_live = status.state not in ENDED and status.stale_seconds is None
    return {
        "key": entry.key,
        "name": run.name,
        "series": _series(run),
        "ended": status.state in ENDED,
        "word": word,
        "tone": tone,
        "why": why,
        "facts": " · ".join(filter(None, facts)),
        "started": status.started_at,
        "figures": [cast("Plain[Figure]", each._asdict()) for each in _figures(status, entry.rate, items)]
        if is_live
        else [],
        "findings": [] if status.state in ENDED else [_incident(each) for each in incidents_of(status)],
        "note": entry.note,
        "verbs": _buttons(status),
        "late": _drain_timeout_warning(status),
    }


def _figures(status: Status, rate: RunRate, items: int) -> list[Figure]:
    """Return the rate and, if the run has one, the data age."""
    ages = [each._replace(name="Data age") for each in overview(status) if each.name == "data age"]
    return [Figure("Throughput", rate.text_after(status.uptime, items), "items that the sources read"), *ages]


def _incident(incident: IncidentStatus) -> PanelIncident:
    """Return an incident. A page notifies of each id once, as soon as it is not quiet."""
    word = "" if incident.is_alarming else f" ({tone_of(incident)})"
    text = "\n\n".join(texts_of(replace(incident, effects=())))  # the panel is narrow, so it only names them
    if incident.effects:
        text += f"\n\neffects at {some_of([*dict.fromkeys(each.node or each.cause for each in incident.effects)])}"
    return {"id": incident.id, "title": title_of(incident) + word, "text": text, "quiet": not incident.is_alarming}


def _drain_timeout_warning(status: Status) -> DrainWarning | None:
    """Return the warning for a drain that would drop items, and a time limit that is long enough."""
    warning = drain_warning(status, USUAL_TIMEOUT)
    if warning is None or status.to_drain is None:  # the work that a drain would wait for
        return None
    return {"text": _sentence(warning), "enough": enough_seconds(status.to_drain)}


def _sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."


def _state(status: Status) -> tuple[str, Tone, str]:
    """Return the word for a run's state, its tone (which chooses the colour), and a sentence if there is more."""
    if end := ending(status):
        # An end is "short" if something was left undone or dropped.
        tones: dict[str, Tone] = {"failed": "failed", "short": "trouble"}
        return end.word, tones.get(end.tone, "ended"), end.sentence
    incidents = incidents_of(status)
    tone: Tone = "trouble" if any(each.is_alarming for each in incidents) else "running"
    reasons = "; ".join(each for each in status.reasons if all(each not in told.sentence for told in incidents))
    if status.stale_seconds is not None:  # the time since a silent process last answered
        return "No answer", "trouble", reasons
    waiting = waiting_in(status)  # a checkpoint, reload or drain that waits for the items in flight
    waits = "" if waiting is None else _sentence(waiting.sentence)
    if waiting is not None and waiting.will_drop:
        return status.state.capitalize(), "trouble", waits
    if status.state != "running":
        return status.state.capitalize(), "paused" if status.state == "paused" else tone, waits
    return ("Running", tone, waits) if status.ready else ("Not ready", tone, reasons)


def _place(run: Run, status: Status) -> str:
    """Return where the run executes; "" for the kernel's own loop."""
    url: str = getattr(run, "url", "")
    if status.host == "cluster" and not url.startswith("http"):
        return f"{how_many(len(status.shards), 'shard')} on workers"
    return url or ("in a thread" if status.host == "thread" else "")


def _buttons(status: Status) -> list[Button]:
    """Return the verbs on offer: none if the process does not answer, and "suspend" only with a checkpoint store."""
    verbs = _BUTTONS.get(status.state, ()) if status.stale_seconds is None else ()
    return [verb for verb in verbs if verb != "suspend" or status.checkpoint is not None]
