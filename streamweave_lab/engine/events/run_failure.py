"""Describe why a run has failed: as the error that its callers get, and as its last events.

`Execution.failed` calls both functions. In both, `node` is "" if no single node is to blame, and `item` is NO_ITEM if
no single item is. Items and errors are shown only as far as the graph's `redact` option allows. An event's `quotes` is
the part of its message that comes from an error, which a log may leave out.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from streamweave_lab.engine.core.failures.error_kinds import kind_of_error
from streamweave_lab.engine.core.interfaces import NO_ITEM
from streamweave_lab.errors import RunFailedError, StreamweaveError
from streamweave_lab.graph.batch import Failure
from streamweave_lab.graph.items.redaction import show_item
from streamweave_lab.helpers.showing import show, show_text
from streamweave_lab.helpers.tracebacks.masked_cause import masked_cause
from streamweave_lab.state.outages import problem_code

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution

_MAX_ITEM_CHARACTERS = 80


def explain_failure(run: Execution, node: str, item: Any, error: BaseException, why: str) -> RunFailedError:
    """Return the RunFailedError for `error`. `why` says why supervision could not restart the node."""
    graph = run.graph
    if item is not NO_ITEM and node in run.core.by_name and run.core.by_name[node].items_in_a_call > 1:
        why = why or "any item of its batch may be the cause"
    try:
        failure = RunFailedError(
            run.name,
            node,
            None if item is NO_ITEM else item,
            error,
            has_error_port=node in graph.nodes and "error" in graph[node].outputs,
            why=why,
            item_shown=_item_text(run, node, item),
            error_shown=run.error_shown(error),
        )
    except Exception as trouble:  # the run must fail even if the user's objects cannot be shown
        shown = f"{type(error).__name__}, which cannot be described: {type(trouble).__name__}"
        failure = RunFailedError(run.name, node, None, error, error_shown=shown)
    failure.__cause__ = masked_cause(error, run.secrets.hide)
    return failure


def add_failure_events(run: Execution, node: str, item: Any, error: BaseException) -> None:
    """Add the events run.kept and node.failed if a node is to blame, and then run.failed."""
    assert run.failure is not None  # noqa: S101 - it is why the run has ended
    code = problem_code(error)
    if not node:
        message = str(error) if isinstance(error, StreamweaveError) else run.error_shown(error)
        run.add_end_event("run.failed", message, "error", quotes=message, code=code)
        return
    if run.kept is not None:
        run.events.add("run.kept", run.kept.message, code=run.kept.code)
    if item is not NO_ITEM and node in run.core.by_name:
        kind = kind_of_error(error, run.core.by_name[node].error_kinds)
        run.events.examples.add_fatal(kind, Failure(node, item, error))  # keeps the item as an example of this error
    error_text = run.error_shown(error)
    message = f"{node}: {error_text}"
    if run.failure.why:
        message += f"; {run.failure.why}"
    run.events.add(
        "node.failed", message, level="error", node=node, item=item, error=error, quotes=error_text, code=code
    )
    run.add_end_event("run.failed", f"failed in {node}", "error", code=code)


def _item_text(run: Execution, node: str, item: Any) -> str | None:
    """Return the item as a message may show it; None if there is no item."""
    if item is NO_ITEM:
        return None
    if run.graph.redact is show_item:  # nothing is redacted
        return run.secrets.hide(show(item, _MAX_ITEM_CHARACTERS))
    return run.secrets.hide(show_text(run.graph.shown(f"{node}.in", item)))
