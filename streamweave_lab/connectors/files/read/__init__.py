"""The sources that read files, and the readers that do their work during a run. Read `source_base.py` first."""
