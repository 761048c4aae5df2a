"""Turn text and cells into items, whether they come from files or from messages. Read `text_parser.py` first.

- `csv/` splits CSV into cells. `headers.py` and `extra_rows.py` find the rows that are not data, also for XLSX.
- `column_types.py` converts rows of cells, with `guessing.py`, `columns.py` (a column) and `cell_values.py` (a cell).
- `json_*.py` read JSON. `typed_rows.py` and `adapters.py` convert dicts to the user's class (`record_types.py`).
- `arrow/` converts between Python values and Arrow, for Parquet and Arrow files.
- `encodings.py` and `line_format.py` turn bytes into lines. `*findings.py` share facts among the files of a source.
"""
