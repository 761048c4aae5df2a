"""Follow text files while other programs write and rotate them. Read `follower.py` first."""
