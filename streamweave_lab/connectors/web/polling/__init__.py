"""The source HTTP, which polls a web API. Read `source.py` first, and then `reader.py`."""
