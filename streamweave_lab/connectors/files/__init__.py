"""Sources and sinks for files. The modules here find a source's files and unpack their bytes.

`read/` has the sources, `follow/` tracks growing and rotated files, `web/` downloads, and `write/` has the sinks. Read
`file_set.py` first.
"""
