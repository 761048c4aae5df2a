"""The differences between one loop and shards that `pytest --on-shards` allows. None of them is silent.

Only the clock and the order in which streams merge may change a result without a word. Any other
difference needs a warning or an error that names the node, and the comparison checks that the run gives it.
An exemption covers one node and those behind it. The other nodes of that test are compared as usual.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, NamedTuple

import streamweave_lab as sw
from streamweave_lab.graph.walks import nodes_before
from streamweave_lab.status.losses import SHARD_ORDER


class Outcome(NamedTuple):
    """What one run has given."""

    results: dict[str, Any]
    warnings: list[list[str]]
    """Pairs of a node and an event."""
    error: str = ""
    """What the run has raised, if it has."""


@dataclass(frozen=True)
class Exemption:
    """Why the results from a node on may differ. Each subclass is one kind of reason."""

    node: str

    def excuses(self, graph: sw.Graph, differing: str, alone: Outcome, divided: Outcome) -> bool:
        """Return whether this explains why the results of the node `differing` are not the same in two runs."""
        if self.node not in graph.nodes or alone.error or divided.error:
            return False
        is_reached = differing == self.node or any(each.name == self.node for each in nodes_before(graph, differing))
        return is_reached and self._holds(graph, divided)

    def _holds(self, graph: sw.Graph, divided: Outcome) -> bool:
        raise NotImplementedError


class Clock(Exemption):
    """The node goes by a clock, or puts its time into its items."""

    def _holds(self, graph: sw.Graph, divided: Outcome) -> bool:
        return True


class MergeOrder(Exemption):
    """Several edges enter the node, and timing decides whose items come first."""

    def _holds(self, graph: sw.Graph, divided: Outcome) -> bool:
        return sum(edge.target.node.name == self.node for edge in graph.edges) > 1


@dataclass(frozen=True)
class Warned(Exemption):
    """The run on shards warns of the node with this event."""

    event: str = SHARD_ORDER

    def _holds(self, graph: sw.Graph, divided: Outcome) -> bool:
        return [self.node, self.event] in divided.warnings


class Refused(Exemption):
    """One of the runs is refused or fails, and each error names the node."""

    def excuses(self, graph: sw.Graph, differing: str, alone: Outcome, divided: Outcome) -> bool:
        errors = [each.error for each in (alone, divided) if each.error]
        name = re.escape(self.node)
        is_named = re.compile(rf"'{name}\\?'|\b{name}(:|\.\w)").search  # and not just a word of the sentence
        return self.node in graph.nodes and bool(errors) and all(map(is_named, errors))


_VALUE_OR_RESULTS = (Refused("node"), Refused("out"))
_TYPES_APART = (Warned("rows", "data.types_mixed"),)

EXEMPTIONS: dict[str, tuple[Exemption, ...]] = {
    "test_a_hold_is_shown_with_the_remedy_that_its_error_gives": (Refused("once"),),  # each shard has its own hold
    "test_an_item_does_not_replace_one_that_is_due": (Clock("last"),),
    "test_a_full_delay_makes_its_sender_wait_and_the_end_waits_too": (Clock("now"),),
    "test_run_to_end_does_not_skip_the_backoff_of_a_function_that_uses_a_socket": (Clock("call"),),
    "test_a_counting_window_sends_the_pane_of_a_key_that_is_idle_by_the_clock": (Clock("node"),),
    # The errors say how far a time is from the real clock.
    "test_a_wrong_time_leaves_by_error_and_does_not_move_the_frontier": (Clock("errors"),),
    "test_a_time_within_the_limit_is_taken": (Clock("errors"),),
    "test_rows_without_a_time_and_bad_lines_leave_by_error_and_move_nothing": (Clock("bad"),),
    "test_missing_and_future_times_leave_by_error_and_close_no_window": (Clock("wrong"),),
    # Where streams meet, timing decides which items are late, and which row has arrived first.
    "test_names_give_the_results_of_functions_for_dicts_and_objects[CombineLatest by input]": (MergeOrder("n"),),
    "test_a_result_is_right_unless_the_run_warns_and_the_advised_lags_make_it_right": (MergeOrder("join"),),
    "test_several_tables_give_the_rows_ties_and_late_items_of_lists": (MergeOrder("merge"),),
    "test_a_table_and_a_list_share_the_order_and_the_hold": (MergeOrder("merge"),),
    "test_enrich_frees_the_rows_that_no_item_can_get[by arrival]": (MergeOrder("node"),),
    "test_a_row_whose_key_cannot_be_read_counts_as_deleted": (MergeOrder("placed"),),
    "test_csv_files_with_numbers_as_keys_are_joined_without_a_warning": (MergeOrder("placed"),),
    "test_enrich_by_arrival_forgets_a_deleted_row": (MergeOrder("priced"),),
    "test_a_window_takes_the_merged_columns": (MergeOrder("merge"),),
    "test_far_fewer_batches_give_the_same_results_and_late_items": (MergeOrder("node"),),
    "test_each_source_is_raised_by_what_its_own_items_need": (MergeOrder("tens"), MergeOrder("same")),
    "test_columns_give_the_results_order_late_items_and_counts_of_rows": (MergeOrder("j"),),
    "test_a_folder_of_short_files_has_the_same_late_items_as_on_rows": (MergeOrder("j"),),
    "test_by_arrival_one_warning_says_that_items_came_before_their_row": (Warned("named", "data.row_after_item"),),
    # It also decides from which row on a flat join has a field that only one item brings.
    "test_an_odd_item_beside_a_table_is_handled_as_on_rows[another field-interval]": (MergeOrder("j"),),
    "test_an_odd_item_beside_a_table_is_handled_as_on_rows[another field-window]": (MergeOrder("j"),),
    "test_an_odd_item_beside_a_table_is_handled_as_on_rows[another field-enrich]": (MergeOrder("j"),),
    # Items of several shards meet before a node that goes by their order.
    "test_latest_warns_if_many_rows_share_its_key": (Warned("plan", "sink.key_shared"),),
    "test_a_graph_on_shards_reads_what_it_reads_on_one_loop": (Warned("total"),),
    "test_a_result_of_another_run_is_found_as_an_item_and_as_a_row": (Warned("last"),),
    "test_a_node_that_counts_each_total_is_named_unless_that_is_meant": (Warned("it"),),
    "test_the_remedy_for_a_ranking_gives_each_player_one_place": (Warned("best"),),
    "test_a_table_with_an_unfitting_key_is_told_the_right_one": (Warned("now"),),
    "test_right_uses_of_running_results_get_no_warning": (Warned("last_alert"),),
    "test_interim_rankings_of_a_window_are_named_with_the_aggregate": (Warned("leaders"),),
    "test_other_rankings_behind_a_window_get_no_warning": (Warned("leaders"),),
    "test_timers_agree_with_plain_python_behind[Deduplicate-1]": (Warned("dog"), Warned("dog", "data.out_of_order")),
    "test_behind_a_join_by_event_time_timers_do_not_depend_on_which_source_is_faster": (Warned("dog"),),
    "test_a_folder_gives_the_timers_of_its_merged_files": (Warned("dog"),),
    # Items that are further out of order than the lag meet from several shards.
    "test_a_row_is_late_exactly_if_it_is_late_in_its_own_file": (Warned("tens"),),
    "test_a_job_has_the_same_results_and_late_and_refused_items_on_columns": (
        Warned("stats"),
        Warned("stats", "data.arrival_order"),
    ),
    "test_the_results_of_count_windows_depend_only_on_the_items": (Warned("timed"), Warned("below")),
    # Shards guess the types of their own files.
    "test_files_beyond_the_sample_warn_if_they_differ_from_cells_that_were_guessed_alone": _TYPES_APART,
    "test_logs_and_json_warn_if_an_ordered_field_gets_two_types": _TYPES_APART,
    # Shards keep the state of a node in their store, which refuses objects of ordinary and of local classes.
    "test_a_class_still_gets_the_text": (Refused("all"),),
    "test_a_port_may_carry_a_class_that_is_defined_later": (Refused("all"),),
    "test_a_field_that_raises_when_it_is_read_for_an_example_does_not_fail_the_run": (Refused("out"),),
    "test_types_are_a_reason_for_rows": (Refused("out"),),
    "test_a_node_that_somebody_still_has_keeps_its_items": (Refused("end"),),
    "test_such_items_pass_a_graph_in_which_nothing_fails": (Refused("end"),),
    "test_such_items_leave_by_the_error_port": (Refused("refused"),),
    "test_refused_items_can_be_looked_at": (Refused("refused"),),
    "test_collected_failures_do_not_keep_the_batches_alive_in_which_they_came": (Refused("refused"), Refused("work")),
    "test_the_traceback_of_a_failure_still_shows_where_it_was_raised_and_with_what": (Refused("refused"),),
    "test_an_item_that_is_changed_after_it_was_sent_warns_and_is_copied_from_then_on": (Refused("kept"),),
    "test_items_and_constants_without_eq_still_equal_themselves_in_results": (Refused("kept"),),
    "test_an_item_that_has_not_changed_or_cannot_be_copied_comes_itself": (Refused("f"), Refused("out")),
    "test_items_of_any_class_are_copied_without_their_locks[item3-vars]": (Refused("f"),),
    "test_a_growing_value_warns_a_script_once_and_folds_stay_exact": _VALUE_OR_RESULTS,
    "test_a_part_that_cannot_be_copied_warns_a_script_once": _VALUE_OR_RESULTS,
    "test_each_result_has_the_value_of_its_moment": _VALUE_OR_RESULTS,
    "test_parts_that_cannot_change_are_shared_without_a_warning": _VALUE_OR_RESULTS,
    "test_the_remedy_of_the_warning_works": _VALUE_OR_RESULTS,
    # A Queue is refused on shards.
    "test_a_queue_gives_the_same_timers": (Refused("rows"),),
    "test_a_closed_queue_runs_to_its_end_and_an_open_one_is_refused": (Refused("in"),),
    # Another of the node's two errors comes first.
    "test_in_a_run_a_table_without_event_times_fails_with_the_reason": (Refused("priced"),),
    # The Zip is stuck only on one loop, which has no checkpoints here.
    "test_in_a_run_uneven_branches_do_not_fill_the_memory_and_the_edges_that_wait_are_named": (Refused("pairs"),),
}
"""By the name of a test, or of one of its cases."""

NOT_REPEATED = {
    "test_a_random_view_equals_sql": "timing decides its interim results; another test judges it on shards, by SQL",
    "test_a_full_hold_refuses_the_same_items": "each shard has its own hold, and so refuses fewer items or none",
    "test_an_outer_join_equals_duckdb_and_stays_on_columns": "a shard that has seen no value sums to 0.0, and not 0",
    "test_in_a_graph_the_event_time_is_the_time_of_the_reading": "no two runs read the same load of the machine",
    "test_the_example_of_a_sink_writes_lines": "its own sink appends to a file, of which the comparison cannot know",
    "test_a_throttled_batch_waits_as_aws_asks_and_is_not_halved": "its mock server counts the calls of all runs",
    "test_a_function_that_sorts_timed_rows_gets_a_warning": "a sort of Polars waits for threads, which a fork lacks",
}
"""The tests whose runs cannot be compared, each with the reason."""
