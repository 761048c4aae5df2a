"""Sources in named splits. Each split is a timeline of its own, and the source sends them merged by event time."""
