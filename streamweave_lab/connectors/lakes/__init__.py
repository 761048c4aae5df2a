"""Tables of Delta Lake and Apache Iceberg, on a disk or in an object store. Read `delta_table.py` first.

The sinks stage and publish their files as file sinks do in an object store; see `files/write/staged/`. Here they only
add what a table needs: its columns, and the commit that names the files. The libraries write the tables' logs.
"""
