"""The sinks that write files, with each row once even after a crash. Read `file_sink.py` first.

`lines/` has the sink for JSON lines, and `spooled/` those for CSV, Parquet and Arrow. The other modules serve both:
they name the files, append to them, and keep the hidden records from which a crash is mended. `staged/` serves
all four where the path is a URL.
"""
