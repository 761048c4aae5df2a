"""How stores keep large states: as pieces (chunks of bytes) in append-only logs that checkpoints share.

Read `stored_form.py` first. `in_folders.py` is for FolderStore, and `in_tables.py` for the databases.
"""
