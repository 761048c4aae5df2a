"""Repeat `run_to_end()` on several shards, and compare the results with those of one loop.

`pytest --on-shards=N` does so in every test. Each repetition runs in a forked process, so that the test does not notice
it: its generators are not used up, and its lists get no further items, and its files and tables no rows.
"""

from __future__ import annotations

import faulthandler
import json
import os
import re
import signal
from collections.abc import Callable
from functools import cache, partial, wraps
from typing import Any

import pytest

import streamweave_lab as sw
from streamweave_lab.connectors.files.places import is_pipe
from streamweave_lab.errors import RunFailedError
from streamweave_lab.status.losses import warns_of_order
from tests.own_outputs import can_be_copied, own_outputs
from tests.processes import fork

SHARDS = (1, 2, 7)
_PATIENCE_SECONDS = 120
_ROWS_OF = "rows of "

NOT_COMPARED = {
    # The results differ, as docs/operate/workers.md says.
    "test_in_a_run_a_table_without_event_times_fails_with_the_reason",  # another of two failures is first
    "test_an_item_does_not_replace_one_that_is_due",  # two timers of the clock are due at the same instant
    "test_a_full_delay_makes_its_sender_wait_and_the_end_waits_too",  # its items are times of the clock
    "test_the_results_of_count_windows_depend_only_on_the_items",  # late items behind a node that holds items back
    "test_a_graph_on_shards_reads_what_it_reads_on_one_loop",  # a Latest behind a node with another key
    "test_a_result_of_another_run_is_found_as_an_item_and_as_a_row",  # the same
    "test_names_give_the_results_of_functions_for_dicts_and_objects[CombineLatest by input]",  # without in_order=
    # Where streams meet, timing decides which items are late, and which row has arrived first.
    # See docs/operate/runs.md.
    "test_a_result_is_right_unless_the_run_warns_and_the_advised_lags_make_it_right",
    "test_each_source_is_raised_by_what_its_own_items_need",
    "test_by_arrival_one_warning_says_that_items_came_before_their_row",
    # Items and watermarks of several shards meet before timers without in_order, in either order. The run warns.
    "test_timers_agree_with_plain_python_behind[Deduplicate-1]",
    "test_behind_a_join_by_event_time_timers_do_not_depend_on_which_source_is_faster",
    "test_a_folder_gives_the_timers_of_its_merged_files",
    # Shards divide the files, whose rows are further out of order than the lag.
    # See docs/operate/runs.md.
    "test_a_row_is_late_exactly_if_it_is_late_in_its_own_file",
    "test_a_job_has_the_same_results_and_late_and_refused_items_on_columns",
    # Its reader expects to have the split "a".
    "test_a_source_that_is_restarted_continues_where_it_was",
    # Its table numbers the rows from a sequence, which all repetitions share.
    "test_missing_rights_are_named_at_the_start_as_the_grants_that_help",
    # Shards keep what a Collect has in their store, which refuses objects of ordinary and of local classes.
    "test_a_class_still_gets_the_text",
    "test_a_growing_value_warns_a_script_once_and_folds_stay_exact",
    "test_a_node_that_somebody_still_has_keeps_its_items",
    "test_a_part_that_cannot_be_copied_warns_a_script_once",
    "test_a_port_may_carry_a_class_that_is_defined_later",
    "test_an_item_that_is_changed_after_it_was_sent_warns_and_is_copied_from_then_on",
    "test_collected_failures_do_not_keep_the_batches_alive_in_which_they_came",
    "test_each_result_has_the_value_of_its_moment",
    "test_items_and_constants_without_eq_still_equal_themselves_in_results",
    "test_parts_that_cannot_change_are_shared_without_a_warning",
    "test_refused_items_can_be_looked_at",
    "test_such_items_leave_by_the_error_port",
    "test_such_items_pass_a_graph_in_which_nothing_fails",
    "test_the_remedy_of_the_warning_works",
    "test_the_traceback_of_a_failure_still_shows_where_it_was_raised_and_with_what",
    "test_types_are_a_reason_for_rows",
    # The running totals of different keys meet in another order. See docs/operate/runs.md.
    "test_a_node_that_counts_each_total_is_named_unless_that_is_meant",
    "test_the_remedy_for_a_ranking_gives_each_player_one_place",
    # The results are threads, or have a time of the real clock.
    "test_a_plain_function_runs_in_as_many_threads_as_the_concurrency_which_end_with_the_run",
    "test_missing_and_future_times_leave_by_error_and_close_no_window",
    "test_run_to_end_does_not_skip_the_backoff_of_a_function_that_uses_a_socket",
    # Its Zip is stuck only in a run without checkpoints.
    "test_in_a_run_uneven_branches_do_not_fill_the_memory_and_the_edges_that_wait_are_named",
    # No two runs give the same: the items have the id of the process, or the load of the machine.
    "test_deterministic_mode_calls_the_function_here_and_starts_no_process",
    "test_in_virtual_time_with_a_loop_the_function_is_called_here_too",
    "test_in_a_graph_the_event_time_is_the_time_of_the_reading",
    # The errors say how far a time is from the real clock.
    "test_a_wrong_time_leaves_by_error_and_does_not_move_the_frontier",
    "test_rows_without_a_time_and_bad_lines_leave_by_error_and_move_nothing",
    "test_a_time_within_the_limit_is_taken",
    "test_the_comparison_notices_other_rows_in_a_file",  # its rows differ on purpose
    # Outside the package, the private names of its sinks have other meanings, so their files cannot be copied.
    "test_subclasses_that_use_every_later_name_work_like_their_bases",
    "test_a_file_that_may_not_be_written_or_read",  # it replaces os.open, which the comparison needs
    # A Queue is refused on shards.
    "test_a_queue_gives_the_same_timers",
    "test_a_closed_queue_runs_to_its_end_and_an_open_one_is_refused",
    # The test would notice the repetition, in a traceback or in a file.
    "test_an_error_of_a_start_has_the_frames_of_the_caller_and_the_method_that_was_called",
    "test_run_to_end_warns_once_with_the_remedies",
    "test_the_example_of_a_sink_writes_lines",
}


def results(run: Any) -> dict[str, Any]:
    """Return what the sinks of a run have gathered, without order and addresses, and what its nodes have refused."""
    found: dict[str, Any] = {}
    for status in run.status().nodes:
        node = run[status.name]
        if isinstance(node, sw.Collect | sw.Latest):
            found[node.name] = sorted(map(_text, node.items.items() if isinstance(node, sw.Latest) else node.items))
        elif isinstance(node, sw.Sink):
            found[node.name] = status.items_in
        found[f"errors and late items of {node.name}"] = [status.errors, status.late]
    return found


def warned_of_order(run: Any) -> set[str]:
    """Return the nodes of which a run has warned that they go by the order of their items."""
    return {each.node for each in run.status().events if warns_of_order(each.event, each.level)}


def _text(item: Any) -> str:
    try:
        return re.sub(r"0x[0-9a-f]+", "", repr(item))
    except BaseException:
        return type(item).__name__


def _outcome(graph: sw.Graph, run_to_end: Callable[[], Any]) -> dict[str, Any]:
    try:
        with own_outputs(graph) as readers:
            found = results(run_to_end())
            return found | {f"{_ROWS_OF}{name}": sorted(map(_text, read())) for name, read in readers.items()}
    except RunFailedError as failed:
        return {"failed": [failed.node, type(failed.error).__name__]}
    except BaseException as error:
        return {"raised": type(error).__name__}


def _in_a_fork(graph: sw.Graph, run_to_end: Callable[[], Any]) -> dict[str, Any]:
    """Return the outcome. A fork that hangs or crashes writes the stacks of its threads to the test's stderr."""
    reading, writing = os.pipe()
    if (child := fork()) == 0:
        try:
            stderr = os.dup(2)
            faulthandler.enable(stderr)
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            faulthandler.register(signal.SIGALRM, stderr, chain=True)
            signal.alarm(_PATIENCE_SECONDS)
            for output in (1, 2):
                os.dup2(os.open(os.devnull, os.O_WRONLY), output)
            with os.fdopen(writing, "w") as pipe:
                json.dump(_outcome(graph, run_to_end), pipe)
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading) as pipe:
        answer = pipe.read()
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert answer, f"a fork that ran {graph.name} has ended with {code}, without an answer"
    return json.loads(answer)


@cache
def _import_what_shards_need() -> None:
    """Else each fork would import it, which takes ten times as long as a small graph."""
    sw.Graph("first", sw.Replay("numbers", [1]) >> sw.Count("all")).run_to_end(shards=2)


class Comparison:
    """Replaces `Graph.run_to_end`, for at most `most` calls. Runs with options are not repeated."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, most: int = 1000) -> None:
        self.compared, self.rows_compared, self.is_on = 0, 0, True
        self.differences: list[str] = []
        _import_what_shards_need()
        original = sw.Graph.run_to_end

        @wraps(original)
        def run_to_end(graph: sw.Graph, config: Any = None, **options: Any) -> Any:
            writes_elsewhere = not all(map(can_be_copied, graph))
            reads_pipe = any(is_pipe(getattr(node, "path", None)) for node in graph)  # it can be read only once
            if self.is_on and not (options or writes_elsewhere or reads_pipe) and self.compared < most:
                self._compare(graph, partial(original, graph, config))
            return original(graph, config, **options)

        monkeypatch.setattr(sw.Graph, "run_to_end", run_to_end)

    def _compare(self, graph: sw.Graph, run_to_end: Callable[..., Any]) -> None:
        self.compared += 1
        alone = _in_a_fork(graph, run_to_end)
        self.rows_compared += sum(len(rows) for key, rows in alone.items() if key.startswith(_ROWS_OF))
        for shards in SHARDS:
            divided = _in_a_fork(graph, partial(run_to_end, shards=shards))
            for key in divided:
                if divided[key] != alone.get(key):
                    both = f"{divided[key]!s:.200} instead of {alone.get(key, alone)!s:.200}"
                    self.differences.append(f"{graph.name} on {shards} shards, {key}: {both}")
                    return
