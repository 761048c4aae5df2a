"""Tables and charts of attached runs: the rows are read in the run's process, and what is shown is sent as JSON."""
