"""The exceptions that a user may catch, as `sw.errors`. Many keep the facts of their message as attributes.

The messages use these words. A *graph* is a description of connected *nodes*, and a *run* is one execution of it. A
run works on copies of the nodes, so the node that the user has put into the graph is only a "drawing". An *item* is a
value that flows from node to node. An item on which a node fails can leave by that node's port `error`.

Errors that also inherit the marker `WithRemedy` are shown with their whole text, instead of their `repr`.
"""

from __future__ import annotations

import sys
from pathlib import PurePath
from typing import Literal

from streamweave_lab.helpers.installation import extra_command
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.showing import WithRemedy, show, show_error

ProblemCode = Literal[
    "away",
    "locked",
    "disk_full",
    "not_writable",
    "damaged",
    "store_held",
    "store_lost",
    "crashes",
    "interrupted",
    "out_of_memory",
    "other",
]
"""What is behind a failure or a wait, for programs. In this order: a server does not answer; a database is locked; a
disk is full or failing; writing is not permitted; stored state is damaged; another run has the store; this run has lost
it; the workers of a shard keep dying; somebody has pressed Ctrl-C; the system gives no more memory; anything else.
Later releases may add codes."""


def user_failure() -> tuple[type[BaseException], ...]:
    """Return the exception types that an `except` must name to catch what a user's function or hook has just raised.

    Write `except user_failure() as error:` around such a call. This also catches what `except Exception` misses, such
    as SystemExit from a library's `main()`, CancelledError and GeneratorExit. It does not catch KeyboardInterrupt and
    the engine's own signals. Python evaluates the expression only after something was raised, so it costs nothing in a
    loop where nothing fails.
    """
    error = sys.exception()
    # issubclass of the type, because isinstance() also reads the error's __class__, which may fail
    if error is None or issubclass(type(error), KeyboardInterrupt):
        return ()
    if not issubclass(type(error), Exception) and type(error).__module__.startswith(f"{__package__}."):
        return ()  # a BaseException of this package, with which the engine interrupts a call
    return (type(error),)


class StreamweaveError(Exception):
    """The base of all errors of this package. Its text has the secrets of the environment and of addresses masked."""

    def __str__(self) -> str:
        return hide_undeclared(super().__str__())


class _CodedError(StreamweaveError):
    """An error with several causes, which programs tell apart by `problem_code`. That is None unless it was given."""

    problem_code: str | None = None

    def __init__(self, *args: object, code: str | None = None) -> None:
        super().__init__(*args)
        self.problem_code = code


class GraphError(StreamweaveError):
    """A graph is invalid: a port is not connected, a name is used twice, it has a cycle, or types do not fit."""


class ConfigError(_CodedError):
    """A configuration was refused. `source` says where it is from; `problems` has a sentence for each fault."""

    def __init__(self, source: str, problems: tuple[str, ...], *, code: str | None = None) -> None:
        self.source = source
        self._with_fields = problems
        """The problems as they were given. Those of the class `FieldProblem` carry a field; users get plain texts."""
        self.problems = tuple(str(each) if hasattr(each, "field") else each for each in problems)
        text = "; ".join(problems)
        file_prefix = f"file {PurePath(source).name or source} "
        if text.startswith(file_prefix):  # do not name the file twice
            super().__init__(f"{source} {text.removeprefix(file_prefix)}", code=code)
        else:
            super().__init__(f"{source}: {text}", code=code)


class IllegalMoveError(StreamweaveError):
    """The run's present state does not allow this, such as resuming a run that has stopped."""

    def __init__(self, graph: str, verb: str, state: str) -> None:
        self.graph, self.verb, self.state = graph, verb, state
        remedy_for_state = _REMEDIES.get(state, "")
        remedy = _REMEDIES.get(f"{state}, {verb}", remedy_for_state)
        ending = f"; {remedy}" if remedy else ""
        super().__init__(f"run {graph!r} is {state}: it cannot {verb} now{ending}")


_REMEDIES = {
    "starting": "wait until it has started",
    "running, step": "pause it first",
    "paused, pause": "",
    "paused": "resume it first",
    "draining": "it is about to end; await done() to see how",
    "suspending": "it is about to end; await done() to see how",
    "stopped": "start the graph again",
    "failed": "start the graph again",
}
"""The advice in an IllegalMoveError, by "state" or "state, verb". The verb is the refused method; "" is no advice."""


class NotRunningError(StreamweaveError):
    """A node of a graph was asked for the attribute `what`, which only its copy in a run has."""

    def __init__(self, node: str, what: str) -> None:
        self.node, self.what = node, what
        super().__init__(f"{node!r} is a drawing and has no {what}; ask the node in a run: run[{node!r}].{what}")


class RunFailedError(StreamweaveError):
    """The run ended because `node` failed on `item` with `error`.

    `node` is "" if no node is to blame, as when state could not be saved. `item` is None if the failure was not about
    one item. If the run had survived earlier failures by skipping items or restarting the node, `why` says why it gave
    up now.

    The attributes are the real objects, but the message has only `item_shown` and `error_shown` if these are given:
    the texts from which the graph's `redact` has removed private data. Also pass `item_shown` if the item is itself
    None, so that the message names it.
    """

    def __init__(
        self,
        graph: str,
        node: str,
        item: object,
        error: BaseException,
        *,
        has_error_port: bool = True,
        item_shown: str | None = None,
        error_shown: str | None = None,
        why: str = "",
    ) -> None:
        self.graph, self.node, self.item, self.error, self.why = graph, node, item, error, why
        if item_shown is None and item is not None:
            item_shown = show(item, 80)
        on_item = "" if item_shown is None else f" on item {item_shown}"
        can_continue = item_shown is not None and has_error_port and is_fault_of_item(error)
        hint = f"; connect {node}.error to a sink to keep such items and continue" if can_continue else ""
        in_node = f" in node {node!r}" if node else ""
        reasons = "; ".join(filter(None, (error_shown or show_error(error), why)))
        super().__init__(f"run {graph!r} failed{in_node}{on_item}: {reasons}{hint}")


def is_fault_of_item(error: BaseException) -> bool:
    """Return whether an error may be the fault of one item, so that it helps to send that item to the error port."""
    return not isinstance(error, NotAwaitedError | NotImplementedError | NoEventTimeError | KeyboardInterrupt)


class AbandonedError(StreamweaveError):
    """The event loop, thread or program of a run ended before the run did."""

    def __init__(self, why: str, progress: str) -> None:
        self.why, self.progress = why, progress
        super().__init__(f"{why} while the run was working: {progress}; to wait for its end, write `await run.done()`")


class NotAwaitedError(StreamweaveError, TypeError):
    """A function that is not declared `async` returned a coroutine to a node that does not await it.

    `kind` is the name of the node's class, and `coroutine` the name of the coroutine.
    """

    def __init__(self, kind: str, coroutine: str) -> None:
        self.kind, self.coroutine = kind, coroutine
        remedy = (
            f"give {kind} an async function: {coroutine} itself, or one made with async def"
            if kind == "ForEach"
            else "await it in a MapAsync, which takes an async function"
        )
        super().__init__(f"the function returned the coroutine {coroutine!r}, which {kind} does not await; {remedy}")

    def __reduce__(self) -> tuple[type, tuple[str, str]]:
        return type(self), (self.kind, self.coroutine)  # so that a worker process can send it


class NoEventTimeError(StreamweaveError):
    """A node needs to know when each item happened (its event time), but got an item without such a time."""

    def __init__(self, node: str, other_remedy: str = "") -> None:
        self.node = node
        message = (
            f"{node!r} needs event times, but this item has none; "
            f"give its source a time=: the name of a field, or a function of an item; "
            f"if the time is known only after a step, draw a sw.SetTime behind that step"
        )
        super().__init__(f"{message}; {other_remedy}" if other_remedy else message)


class NoSuchFieldError(StreamweaveError, LookupError):
    """An item lacks a field that was given by name. The message suggests similar names."""


class BrokenRuleError(StreamweaveError):
    """A rule of an `Expect` with `strict=True` has held for too few items."""


class HoldFullError(StreamweaveError):
    """A node that keeps keys or waiting items got more of them than its limit `hold` allows."""

    FOR_WAITING = "check which source holds event time back, or give it a larger hold="

    def __init__(self, node: str, hold: int, what: str, remedy: str = FOR_WAITING) -> None:
        self.node, self.hold = node, hold
        held = f"1 of the {what}" if hold == 1 else f"{hold} {what}"
        super().__init__(f"{node!r} already holds {held}, its limit; {remedy}")


class UnmatchedError(StreamweaveError, LookupError):
    """A table has no row for the key of an item, or none that is recent enough."""

    def __init__(self, node: str, key: object, likely_cause: str = "") -> None:
        self.node, self.key = node, key
        cause = f"{likely_cause}; or else " if likely_cause else ""
        super().__init__(
            f"{node!r} has no row for the key {show(key, 80)}; {cause}give it otherwise=, a function for such items"
        )


class StateError(_CodedError):
    """State cannot be written, read or resumed from. The message says which, where, and what to do."""


class StoreHeldError(StateError):
    """Another run already saves the state of this graph in this store; only one may do so at a time."""

    holder: str | None = None
    """The process of that run as "host:process id", if it is known."""


class WentBackError(StateError):
    """A store or table lacks what it had confirmed, as after a failover to a replica that was behind."""


class AwayError(StreamweaveError, ConnectionError, WithRemedy):
    """A server cannot be reached, or cannot serve now. The run waits, shows this sentence, and tries again.

    The run waits at least `retry_after` seconds. The pauses between attempts grow to a quarter of a second, or with
    `backoff` to 30 s.
    """

    def __init__(self, message: str, *, retry_after: float = 0.0, backoff: bool = False) -> None:
        super().__init__(message)
        self.retry_after, self.backoff = retry_after, backoff


class ServerError(StreamweaveError, WithRemedy):
    """A server refuses for a reason that waiting does not cure, such as a wrong password, topic or certificate."""


class GapError(StreamweaveError, WithRemedy):
    """A source has found that some of its input is gone, for example because it was too old for its server."""


class WorkerLostError(StreamweaveError):
    """The worker process that had an item died, and so did the second one that tried it."""

    def __init__(self, node: str, how: str) -> None:
        self.node, self.how = node, how
        super().__init__(f"{node!r}: the worker process with this item {how}, and so did the one that tried it again")


class CallTimeoutError(StreamweaveError, TimeoutError):
    """A call has not returned within the `timeout=` of its node. It may have had its effect all the same."""


class SetAsideError(CallTimeoutError):
    """A call has hung, and `run.set_aside` has ended it. It may have had its effect all the same."""


class DrillRefusedError(StreamweaveError):
    """A drill (a fault caused on purpose) cannot begin: the graph allows none, or the node is not suited to it."""


class DrilledError(StreamweaveError):
    """A drill made the node raise this. Nothing is wrong with the node itself."""

    def __init__(self, drill: str, node: str) -> None:
        self.drill, self.node = drill, node
        super().__init__(f"the drill {drill!r} on {node!r}")


class UsedUpError(StreamweaveError):
    """A source was started again, but its items can be read only once."""

    def __init__(self, node: str, items: object) -> None:
        self.node = node
        super().__init__(
            f"{node!r} replays a {type(items).__name__}, which an earlier run has used up; "
            f"give it something that can be read again, such as a list"
        )


class QueueFullError(StreamweaveError):
    """`Queue.put_nowait` found no room. The item was not accepted."""


class QueueClosedError(StreamweaveError):
    """A Queue was closed, or its run is ending or has ended. The item was not accepted."""


class MissingExtraError(StreamweaveError, ImportError):
    """The packages of a feature are not installed, or are too old. The message has the command that helps."""

    def __init__(self, feature: str, extra: str, too_old: str = "") -> None:
        self.feature, self.extra, self.too_old = feature, extra, too_old
        needed = too_old or f'the extra "{extra}": {extra_command(extra)}'
        super().__init__(f"{feature} needs {needed}")

    def __reduce__(self) -> tuple[type, tuple[str, str, str]]:
        return type(self), (self.feature, self.extra, self.too_old)  # so that a worker process can send it


class RemoteError(_CodedError):
    """A request to a run in another process could not be sent, or was not carried out; the message says which.

    `problem_code` names the obstacle: the server refuses the "host" name; a "proxy" intervenes; "tls" fails; the
    "address" is not that of a run; the server is "busy"; or the port is "closed".
    """


class UnreachableError(RemoteError, ConnectionError):
    """The process of a run does not answer, or the one that answers has no run."""


class NotAllowedError(RemoteError, PermissionError):
    """A request to a run in another process had no token, or a wrong one."""


class NotHereError(StreamweaveError, KeyError):
    """`run[node]` was used on a run in another process, which can send only nodes that collect a table of results."""

    def __init__(self, run: str, node: str) -> None:
        self.run, self.node = run, node
        super().__init__(
            f"node {node!r} is in the process of run {run!r}, and has no table: see its items with "
            f"await run.tap({node + '.*'!r}), and its counts with run.status().node({node!r})"
        )

    __str__ = Exception.__str__  # a KeyError shows its message in quotes
