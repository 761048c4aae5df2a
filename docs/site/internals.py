"""The members that the reference leaves out although their names have no underscore.

A member is internal if only the package itself uses it: users neither call, read nor override it. A class that only
internal members return is left out with them. An exported name is never left out.
"""

INTERNAL = {
    "Node": """
        among_shards brought_up config_type functions gives_marks hears_marks in_the_way judges_rows line_for logic
        made_with on_epoch one_value prepare_snapshot rows_there server
    """,
    "DestinationSink": "after_commit",
    "Graph": "cluster_run continues_counts error_shown shown",
    "Batch": "read_at sent_at",
    "Quiet": "seconds_at",
    "Tumbling": "ends_around grain",
    "_WithUnits": "has_chosen_offset",
    "Sliding": "cell cell_seconds each_window ends_around grain",
    "Fold": "at_once changes_in_place check columns name of parts plain with_of",
    "LogSettings": "goes_before",
    "Config": "hide request_headers ssl_context",
    "History": "before config_of goes_on next_id put",
    "_Document": "of",
    "SqliteStore": "copy_in read_in reading record_shelf transaction write_in",
    "PostgresStore": "copy_in read_in reading record_shelf transaction write_in",
    "FolderStore": "record_shelf",
    "HoldFullError": "FOR_WAITING",
    "Drive": "late left_in_pipe let_go reject release_frontier rows_behind send stop_input tell wake_at",
    "Fault": "end_drill install runner",
}
"""By the name of a class: what is internal in it and in its subclasses."""


def internal(kind: type) -> set[str]:
    """Return the names of the internal members of a class."""
    return {name for base in kind.__mro__ for name in INTERNAL.get(base.__name__, "").split()}
