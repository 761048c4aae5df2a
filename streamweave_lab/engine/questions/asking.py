"""The methods that ask a run about its nodes and their items. Every kind of run inherits them from `Asking`.

`lateness` only reads the run's Status. The others make a question object, and `routing.py` carries it to the node:
in this process, on workers, or in another process.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from enum import Enum
from typing import Any, Protocol, Self, TypeVar, cast

from streamweave_lab.engine.questions.base import NodeQuestion
from streamweave_lab.engine.questions.data.describe import DescribeQuestion
from streamweave_lab.engine.questions.data.hot_keys import HotKeysQuestion
from streamweave_lab.engine.questions.dead_letters import DeadLettersQuestion
from streamweave_lab.engine.questions.going_back import (
    GoingBack,
    GoingBackQuestion,
    Place,
    Places,
    PlacesQuestion,
    WaysBack,
    check_plan,
)
from streamweave_lab.engine.questions.incidents import IncidentsQuestion
from streamweave_lab.engine.questions.profile import ProfileQuestion
from streamweave_lab.engine.questions.routing import answer_of, insight_into
from streamweave_lab.engine.questions.state import StateQuestion
from streamweave_lab.engine.verbs.decorators import awaiting
from streamweave_lab.errors import StateError
from streamweave_lab.helpers.durations import Duration, as_seconds
from streamweave_lab.helpers.showing import did_you_mean, show, some_of
from streamweave_lab.operators.contents.key_texts import key_text
from streamweave_lab.operators.dead_letters.groups import Letters
from streamweave_lab.status.data.description import Description
from streamweave_lab.status.data.hot_keys import HotKeys
from streamweave_lab.status.document import Status
from streamweave_lab.status.incidents.texts import Incidents
from streamweave_lab.status.lateness.advice import lateness_in
from streamweave_lab.status.lateness.answer import Lateness
from streamweave_lab.status.node_contents import NodeContents
from streamweave_lab.status.profile import Profile

A = TypeVar("A")


class Asking(Protocol):
    """The questions that a run answers: in this process, on workers, or in another process."""

    def status(self) -> Status:
        """Return the run as it is now."""

    async def incidents(self, since: Duration | datetime | None = None) -> Incidents:
        """Return the open and the ended incidents, also those of earlier runs in the store. The newest is first.

            past = await run.incidents(since="24h")

        `since` is a duration back from now, or a datetime, which is local time if it has no zone. It leaves out those
        that had ended by then. The result is a sequence of `IncidentStatus` that prints as a table. If the process of
        an attached run is gone, `sw.read_record(store).incidents` has the same list.

        Raises: ValueError for a negative duration; RemoteError if the process of an attached run has an older release.
        """
        if isinstance(since, datetime):
            return (await answer_of(self, IncidentsQuestion())).since(since.timestamp())
        seconds = None if since is None else as_seconds("incidents", "since", since)
        return await answer_of(self, IncidentsQuestion(seconds))

    async def state_of(self, node: str, key: Any = ...) -> NodeContents:
        """Return what a node holds: how many keys, and the largest; or the value, open windows and timers of `key`.

            await run.state_of("means", key="kitchen")

        The run goes on meanwhile. The answer is text, as far as the graph's `redact` allows; `run[node].to_pandas()`
        has the values themselves. Nothing is counted or kept while nobody asks.

        What a key shows depends on the node:

        - `Window`: each open window or session, with the result so far; with a function of a `Pane`, the items.
        - `Reduce`, `TopK`, `Latest`, `Enrich`, `CombineLatest`: its value, and when it expires.
        - `IntervalJoin`, `WindowJoin`: the items of both sides that wait for a partner.
        - `Deduplicate`, `Throttle`, `Debounce`, `Batches`: what the node has seen or keeps back, and until when.
        - A `KeyedStep`: its `PerKey` values and timers.
        - Any other class of your own shows the attributes that it has set, other than its arguments. The keys of those
          that are dicts can be looked up.

        A look-up takes the same time at any number of keys, except in a `WindowJoin` and for keys that are objects,
        such as dataclasses or enums. These are searched in steps of 2 ms.

        Sizes are estimates. The keys are measured in steps of 2 ms, for at most two seconds. If that is not enough, or
        if more than 20,000 keys keep changing in number, only the oldest are measured, and the answer says so. A count
        that may be too low says "at least". A shard that has ended cannot be asked, and the answer names it.

        Raises: KeyError for an unknown node; ValueError if `redact` hides the key, if the node has no keys to look up,
        or if the run has ended in another process.
        """
        if isinstance(key, Enum) and isinstance(key, str | int):  # it equals its value, which the node may have instead
            key = key.value
        key_as_text = None if key is ... else key_text(key)  # the default is `...`, because None can be a key
        contents = await _answer(self, StateQuestion(node, key_as_text))
        if contents.has_ended:
            raise ValueError(contents.summary)
        return contents

    async def dead_letters(self, node: str) -> Letters:
        """Return the letters of a DeadLetters node by refusing node and error, and how many would be late now.

        Raises: KeyError for an unknown node; ValueError if it is no DeadLetters.
        """
        return await _answer(self, DeadLettersQuestion(node))

    def lateness(self, node: str | None = None) -> Lateness:
        """Return how late items come, a few of them, and which `lag` would keep them. Also after the run's end.

        `node` is a window or another node that goes by event time, or its source. Without it, the answer is about the
        node that needs the most. Raises: KeyError for an unknown node; ValueError if no item can be late there.
        """
        return lateness_in(self.status(), node)

    async def profile(self, node: str, seconds: Duration = 3) -> Profile:
        """Watch a node for `seconds`, at most 60, and return the lines of your code with their share of its time.

        The profile should span several calls of the node. For its last half second the node is several times slower;
        at other times it costs nothing. A short profile may take up to 0.4 s longer, to see one more call. An idle,
        paused or ended run gives a profile without lines, whose `summary` says why. Read the others like this:

        - A line of yours has its own time and that of the libraries it calls. Your helper functions have their own
          lines. Work that you hand to a thread or process of your own shows as the line that waits for it.
        - "awaits" means that an async function waits there. This counts for each of the node's slots.
        - "line 7 or just before" means that an earlier line may be the slow one. This happens under a debugger or a
          coverage tool, for rare slow items, and for very short calls in threads.
        - "outside your code" is the node's own work, such as parsing or keeping windows, and that of the engine.

        Shares are estimates from samples, and calls of a few microseconds are the least exact. A profile cannot see
        into the processes of `Map(workers=…)`, so try the function with `on="threads"`. While it runs, it borrows the
        signal SIGALRM, until your code sets a handler for that.

        Lines are shown without the run's secrets, without passwords in URLs, and without quoted texts if they have a
        word such as `token`. A secret that is written into the code in another way is shown.

        Raises: KeyError for an unknown node; ValueError for a wrong number of seconds.
        """
        return await _answer(self, ProfileQuestion(node, as_seconds("profile", "seconds", seconds)))

    async def describe(self, port: str, seconds: Duration = 2, *, full: bool = False) -> Description:
        """Look at the items that pass a port for `seconds`, at most 600, and return a row for each of their fields.

            await run.describe("parse.out")

        A row has the field's type, its share of missing values, its range, its number of distinct values, and a
        histogram or its commonest values. The name of a node stands for its port `out`, or for the input of a sink.
        The look also ends with the run. A paused or ended run gives a description without fields.

        The look takes at most half a second and a tenth of the run's time, and keeps at most 10,000 items. Beyond that
        it describes a sample, and says so. `full=True` counts every item, at a few million values a second. Beyond
        5,000 different values in a field (fewer with over 100 fields), it needs the extra `sketches`, and estimates
        `distinct`, percentiles and the shares of values.

        Items pass the graph's `redact` first, and secrets are masked. At most 1,000 fields are described, down to six
        levels. Texts are cut to 100 characters, and a list is described by its length.

        Raises: KeyError if no edge has the port; ValueError for a wrong number of seconds.
        """
        seconds = as_seconds("describe", "seconds", seconds)
        found = await answer_of(self, DescribeQuestion(_port_named(self.status(), port), full, seconds=seconds))
        is_paused = self.status().state == "paused"
        return replace(found, summary=f"{found.summary} The run is paused.") if is_paused else found

    async def hot_keys(self, node: str, seconds: Duration = 2) -> HotKeys:
        """Look at a node's input for `seconds`, and return the ten keys with the most items, their shares and shards.

        It samples as `describe` does, and calls the node's key function once more for each item that it sees. The
        graph's `redact` hides keys as it does for `state_of`.

        Raises: KeyError for an unknown node; ValueError if it has no key, or for a wrong number of seconds.
        """
        return await _answer(self, HotKeysQuestion(node, seconds=as_seconds("hot_keys", "seconds", seconds)))

    async def places(self) -> Places:
        """Return the places to go back to, the newest first: savepoints, and the checkpoints before the last edits.

        With a store, the last checkpoint before each of the last three edits is kept for a day; see `go_back=` of
        `start`. An edit is a new version of the settings or the tuning, or a start that resumes with other code or
        settings. The event savepoint.not_kept says why one is missing.

        Raises: StateError if the store cannot be read.
        """
        return await answer_of(self, PlacesQuestion())

    async def plan_going_back(self, place: Place | str, *, allow_changed: bool = False) -> GoingBack:
        """Return what `go_back` would do, and change nothing.

        The answer says what each source reads again, what each sink takes back or repeats, which settings will be in
        force, and whether it is refused. For a service it has the `command`.

        Raises: ValueError for an unknown place; StateError if the store cannot be read.
        """
        return await answer_of(self, GoingBackQuestion(_name_of(place), allow_changed))

    @awaiting
    async def go_back(self, place: Place | str, *, allow_changed: bool = False) -> Self:
        """Give up all work since a place, and return the new run that does it again. Also after an end or a failure.

            run = await run.go_back((await run.places())[0])

        The new run has this one's code, store and options, and the settings from before the edit, or those of the
        savepoint. Secrets stay as they are. After a bad edit of code, first start the corrected code, and then go back
        to the place before the bad edit.

        It is refused if a source cannot send its items again, if nodes with state were added or removed, or if an
        earlier return has given up that place. `allow_changed=True` accepts these. A refusal changes nothing.
        Some faults of a sink show only when this run has ended; `start(resume=True)` then continues its work.

        Raises: StateError if it is refused, and with the command for a service or an attached run; ValueError for an
        unknown place; what `start` raises.
        """
        ways: WaysBack | None = getattr(insight_into(self), "ways_back", None)
        if ways is not None:
            return cast("Self", await ways.go(self, _name_of(place), allow_changed))
        name = self.status().graph
        check_plan(name, await self.plan_going_back(place, allow_changed=allow_changed))
        call = f"go_back({_name_of(place)!r}{', allow_changed=True' if allow_changed else ''})"
        raise StateError(
            f"run {name!r} belongs to another process, and stays as it is; to go back, run this there: "
            f"run = await sw.runs()[{name!r}].{call}"
        )


def _name_of(place: Place | str) -> str:
    if not isinstance(place, Place | str):
        raise TypeError(f"a place is one of `await run.places()`, or its name, not {show(place, 80)}")
    return place if isinstance(place, str) else place.name


def _port_named(status: Status, name: str) -> str:
    """Return the connected port that the name of a port, edge or node stands for. Raises: KeyError."""
    ports = [*dict.fromkeys(port for edge in status.edges for port in (edge.source, edge.target))]
    is_sink = any(node.name == name and node.role == "sink" for node in status.nodes)
    for port in (str(name).partition(" -> ")[0], f"{name}.in" if is_sink else f"{name}.out"):
        if port in ports:
            return port
    hint = did_you_mean(str(name), ports, f"there is {some_of(ports)}", repr)
    if any(name == f"{node.name}.{port}" for node in status.nodes for port in node.items_out):
        hint = "connect it, for example to a Count"
    raise KeyError(f"no edge of run {status.graph!r} has the port {name!r}; {hint}")


async def _answer(run: Asking, question: NodeQuestion[A]) -> A:
    """Ask the node, and await its answer. Raises: KeyError for an unknown node; ValueError if it cannot answer."""
    run.status().node(question.node)  # only for its KeyError, which lists the nodes
    return await answer_of(run, question)
