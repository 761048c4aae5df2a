"""Write the report of a run: one HTML file that needs neither a network nor this package.

`run.report()` calls `write_report`, and the console's button Report calls `report_of`. The texts come from a
`SettingsReading`: the run's Status with its settings. The charts over time and the earlier runs come from the `Feed` of
the run's console, which keeps *frames*, snapshots of all counters. A run that no console has shown has none.
"""

from __future__ import annotations

import os
from base64 import b64encode
from collections.abc import Iterable, Sequence
from hashlib import sha256
from html import escape
from importlib.resources import files
from pathlib import Path
from weakref import WeakKeyDictionary

from streamweave_lab.engine.protocol import Run
from streamweave_lab.errors import MissingExtraError
from streamweave_lab.helpers.extras import needing
from streamweave_lab.jupyter.earlier_runs import KeptRun
from streamweave_lab.jupyter.feed import Feed
from streamweave_lab.jupyter.panels.settings_reader import SettingsReading, reader_of
from streamweave_lab.jupyter.report import sections, signals
from streamweave_lab.jupyter.report.markup import Html, note, tag
from streamweave_lab.status.document import EventStatus, Status
from streamweave_lab.status.findings import is_by_hand
from streamweave_lab.status.incidents.incident import IncidentStatus

FEEDS: WeakKeyDictionary[Run, Feed] = WeakKeyDictionary()
"""The Feed of each run that has a console, and of each recorded run that was opened."""


def write_report(run: Run, path: str | os.PathLike[str]) -> Path:
    """Write the report of a run to `path`, and return that. Raises: OSError."""
    file = Path(path).expanduser()
    if not file.parent.is_dir():
        raise FileNotFoundError(f"the report cannot be written to {file}: create the folder {file.parent} first")
    if file.is_dir():
        raise IsADirectoryError(f"the report cannot be written to the folder {file}: name a file, such as run.html")
    file.write_bytes(report_of(reader_of(run).read_for_report(), FEEDS.get(run)))
    return file


def report_of(reading: SettingsReading, feed: Feed | None = None) -> bytes:
    """Return a report as HTML in UTF-8. With a `feed`, it also has charts over time, and the runs before."""
    status, feed = reading.status, feed or Feed()
    detailed = feed.finer() if feed.finer else feed
    earlier = detailed.earlier  # the runs before this one; `feed.left_out` counts those that are not kept
    # The feed knows earlier runs without a store too. Of two entries on one incident, the later is the newer.
    incidents = [*{each.id: each for each in (*feed.incidents, *reading.incidents, *status.incidents)}.values()]
    events = (*reading.edits, *(event for run in earlier for event in run.last.events), *status.events)
    edits = [*{event.at: event for event in events if is_by_hand(event)}.values()]
    charts, scripts = _charts(status, tuple(detailed.history), earlier, incidents, edits)
    ends = [run.shown_end() for run in earlier]  # how each has ended
    parts: dict[str, Iterable[Html]] = {}
    if earlier:
        parts["Runs"] = sections.earlier_runs(earlier, feed.left_out)
    parts |= {
        "History": [*sections.history(incidents, edits)],
        "Graph": sections.graph(status),
        "Failures": sections.failures(status),
        "Charts": charts,
        "Latency": [*signals.latency(status)],
        "Memory": [*signals.memory(status)],
        "Checkpoints": signals.checkpoints(status),
        "Account": sections.account(status),  # the numbers of every node, edge and shard
        "Settings": sections.settings(reading),
        "Events": sections.events(status),
    }
    parts = {name: part for name, part in parts.items() if part != []}
    links = tag("nav", *(tag("a", name, href=f"#{name.lower()}") for name in parts))
    main = tag("main", *(tag("section", tag("h2", name), *part, id=name.lower()) for name, part in parts.items()))
    # The Content-Security-Policy lets the browser run only the scripts with these hashes, and fetch nothing.
    allowed = " ".join(f"'sha256-{b64encode(sha256(script.encode()).digest()).decode()}'" for script in scripts)
    policy = f"default-src 'none'; img-src data:; style-src 'unsafe-inline'; script-src {allowed}"
    style = files(__package__).joinpath("report.css").read_text(encoding="utf-8")
    page = (
        f'<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
        f'<meta http-equiv="Content-Security-Policy" content="{policy}">'
        f'<meta name="viewport" content="width=device-width, initial-scale=1">'
        f"<title>Report of run {escape(status.graph)}</title><style>{style}</style></head>\n"
        f"<body>{tag('header', *sections.summary(status, ends), links)}\n{main}\n"
        f"{''.join(f'<script>{script}</script>' for script in scripts)}</body></html>\n"
    )
    return page.encode(errors="backslashreplace")


def _charts(
    status: Status,
    frames: Sequence[bytes],
    earlier: Sequence[KeptRun],
    incidents: Sequence[IncidentStatus],
    edits: Sequence[EventStatus],
) -> tuple[Iterable[Html], list[str]]:
    """Return the charts and their scripts. A report is wanted when things go wrong, so it also works without Bokeh."""
    try:
        with needing("a report with charts", "console"):
            from streamweave_lab.jupyter.report.charts import charts
    except MissingExtraError as error:
        return [note(f"There are no charts: {error}")], []
    return charts(status, frames, earlier, incidents, edits)
