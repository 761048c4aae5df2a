"""The folder of a JSONLinesFile, the runs that write to it, and what other programs do there.

The items are numbers. In the content of a file, ";" stands for the end of a line.
"""

import os
import shutil
from contextlib import suppress

from streamweave_lab.connectors import JSONLinesFile
from streamweave_lab.connectors.files.write.growing_file import check_free
from streamweave_lab.errors import StateError
from streamweave_lab.state.committing import CommitLink
from streamweave_lab.state.outages import Outage
from streamweave_lab.state.store import EncodedState
from streamweave_lab.testing import Drive
from tests.connectors.on_worker import OnWorker

ROWS = "rows.jsonl"
RECORD = ".rows.jsonl.streamweave"
SHARD = "rows.shard-1.jsonl"


def part(number, stem="rows"):
    return f"{stem}-{number:06}.jsonl"


def changed(message, level="warning"):
    return "sink.file_changed", message, level


def _nothing(*_):
    pass


class _Killed(BaseException):
    pass


class OnLoop(Drive):
    """A sink in a run on one event loop."""

    def saved(self, items=()):
        """Take items, and return the state of a checkpoint as a store gives it back."""
        if items:
            self.batch(items)
        state = self.node.snapshot()
        self.node.make_durable()
        return EncodedState.of(state, 1).value()

    def look(self):
        """Do what SIGHUP does."""
        self.node.reopen()
        return self.sleep(0)

    def changes(self):
        return [event for event in self.events if event[0] == "sink.file_changed"]

    def later_rows(self):
        """Return how many rows a resume has reported as removed or kept."""
        return sum(int(text.split()[2]) for event, text, _ in self.events if event.startswith("sink.rows_"))


class Output:
    def __init__(self, folder):
        folder.mkdir(parents=True)
        self.folder, self.path = folder, folder / ROWS
        self.has_savepoints = False
        self.on_sync = None
        """If set, it is called in the place of each fsync, with the name of the file or folder."""
        self._runs = []

    # --- Runs ---

    def sink(self, **settings):
        return JSONLinesFile("rows", self.path, **settings)

    def unstarted(self, state=None, *, store=True, **settings):
        sink = self.sink(**settings)
        sink._link = self._link(store)
        self._runs.append(run := OnLoop(sink))
        if state is not None:
            run.node.restore(state)
        return run

    def start(self, state=None, *, keep=False, **settings):
        """Kill the run before, and start one on a loop. With `keep`, its source cannot go back."""
        self.crash()
        run = self.unstarted(state, **settings)
        driver = run.node._driver
        driver.check()
        if driver.is_resumed:
            driver.go_back(["queue"] if keep else [])
        else:
            driver.begin()
        return run

    def worker(self, state=None, *, shard=None, store=True, **settings):
        """Kill the run on a loop, and start a sink in a cluster: the only one, or that on one of the shards 1 and 2."""
        self.crash()
        sink = self.sink(**settings)
        if shard is not None:
            sink = sink.among_shards(frozenset({1, 2})).on_shard(shard)
        worker = OnWorker(sink, state)
        worker.node._link = self._link(store)
        return worker

    def crash(self):
        while self._runs:
            self._runs.pop().node.closed()

    def _link(self, has_store):
        outage = Outage("sink", "rows", str, _nothing)
        return CommitLink(_nothing, _nothing, outage, has_store, 1.0, _nothing, lambda: self.has_savepoints)

    # --- Files ---

    def files(self):
        """Return the content of each file that is not hidden."""
        files = (file for file in self.folder.glob("[!.]*") if file.is_file())
        return {file.name: file.read_text().replace("\n", ";") for file in files}

    def hidden(self):
        return sorted(file.name for file in self.folder.glob(".*"))

    def locked(self):
        """Return the names of the files that a sink has open."""
        names = set(self.files())
        for name in self.files():
            with suppress(StateError):
                check_free(self.folder / name, "another sink")
                names.remove(name)
        return names

    def put(self, name, content):
        (self.folder / name).write_text(content.replace(";", "\n"))

    def add(self, name, content):
        with (self.folder / name).open("a") as file:
            file.write(content.replace(";", "\n"))

    def move(self, name, to):
        (self.folder / to).parent.mkdir(parents=True, exist_ok=True)
        return (self.folder / name).rename(self.folder / to)

    def delete(self, name):
        """Take a file out of reach. It keeps its inode, which a new file would get on some disks and not on others."""
        far = self.folder.parent.parent / "far" / "away"
        self.move(name, far / str(len([*far.glob("*")])))

    def forget_own_files(self):
        """Leave the hidden files as an earlier release has written them."""
        for notes in self.folder.glob(".*.commits/files-1"):
            shutil.rmtree(notes)

    def fsync(self, descriptor):
        if self.on_sync is not None:
            opened = os.fstat(descriptor)
            places = (self.folder, *self.folder.rglob("*"))
            self.on_sync(next(place.name for place in places if os.path.samestat(opened, place.lstat())))

    def kill_at_sync(self, is_fatal, work):
        """Call `work`, and end it at the first fsync of a name that `is_fatal`."""

        def die(name):
            if is_fatal(name):
                raise _Killed

        self.on_sync = die
        with suppress(_Killed):
            work()
        self.on_sync = None

    def watch_syncs(self):
        """Return a list that gets the name of all that is synced from now on, each with the `files` at that moment."""
        synced = []
        self.on_sync = lambda name: synced.append((name, self.files()))
        return synced
