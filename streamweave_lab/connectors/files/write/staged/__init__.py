"""How a sink writes each row once to an object store or a lake table. Read `destination.py` first.

1. **Stage.** Rows go to local *spools*, one for each future file. Before a checkpoint is saved, the new bytes of all
   spools are uploaded as one hidden *chunk*. The checkpoint has the names of the chunks. See `stage.py`.
2. **Release.** A file that has reached a limit gets no more rows, and joins a *release*.
3. **Publish.** After a checkpoint with the release is committed, its spools become files, and the *target* makes them
   visible: a folder at once, a table by one commit. The target records how many rows the writer has published, so a
   repeated publication changes nothing. See `publisher.py` and `target.py`.

So the size of the files does not depend on how often the run takes checkpoints.
"""
