"""A run that writes numbers as fast as it can, until the file `total` says how many there are in all."""

import asyncio
import os
import sys
from pathlib import Path

import streamweave_lab as sw
from tests.slips.operating import Site
from tests.waiting import until


class Endless(sw.Source):
    """Sends about 20,000 items a second."""

    def __init__(self, name, folder):
        super().__init__(name)
        self.total_file, self.due = folder / "total", 0.0

    def poll(self, limit):
        if self.total_file.exists():
            self.total_file.write_text(str(self.position))
            return sw.END
        if self.clock.now() < self.due:
            return sw.Wait(self.due - self.clock.now())
        start, self.position = self.position, self.position + min(limit, 100)
        self.due = self.clock.now() + (self.position - start) / 20_000
        return [{"n": n} for n in range(start, self.position)]

    def seek(self, position):
        self.position = position


def start(site: Site, store, **options):
    graph = sw.Graph("load", Endless("numbers", site.folder) >> site.drawn_sink(rows_a_file=5000))
    where = {"workers": 1, "shards": site.shards} if site.shards else {}
    return graph.start(store=store, resume=True, **where, **options)


async def main(sink, folder, url):
    site = Site(sink, "new", "file", 0, Path(folder), url)
    run = start(site, site.store(), checkpoint_every=0.1)
    os.write(1, b"begun\n")
    await until(lambda: run.settled or run.status().node("rows").items_in.get("in", 0) > 1000)
    if not run.settled:
        await run.checkpoint()
        os.write(1, b"saved 1000 rows\n")
    await run.done()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
