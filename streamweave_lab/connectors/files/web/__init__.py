"""Download files from http:// and https:// addresses for the file sources. Read `download.py` first.

Only `client.py`, and the modules that import it, need the extra `files`.
"""
