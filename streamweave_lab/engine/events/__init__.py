"""What a run reports: its events, examples of refused items, its recorded history, and failures that nobody has seen.

Read `event_log.py` first.
"""
