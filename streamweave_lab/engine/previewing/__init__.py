"""`run.preview(change)`: what a change would do to the next items of a run, which goes on as it is.

`preview.py` has the steps. `change.py` makes the new version, `copying.py` takes the state and the items from the run,
`trial.py` runs both versions on them, and `differences.py` compares what they send. `answer.py` has the result.
"""
