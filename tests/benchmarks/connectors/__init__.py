"""Files, databases and brokers, against bare loops. Read `files.py` first."""
