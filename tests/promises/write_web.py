"""Writes `stored/VERSION/web.tar.xz`: a suspended run with every source and sink of the web.

Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_web VERSION`.
"""

from __future__ import annotations

import asyncio
import json
import sys
from threading import Thread

from websockets.sync.server import serve

import streamweave_lab as sw
from streamweave_lab import connectors as c
from tests.promises.write_jobs import packing
from tests.systems.servers.web import Reply, WebSite
from tests.systems.shared.board import until

BEFORE = range(10)
SOURCES = ("cursor", "key", "events", "socket")


def rows(numbers):
    """Four rows share a cursor, so the cursor alone does not say where the stored run stands."""
    return [{"id": n, "changed": n // 4} for n in numbers]


class Shop:
    """Has all rows up to the `new` ones, of which its WebSocket sends only those. Keeps what the sinks send."""

    def __init__(self, new):
        self.all, self.new = rows(range(new.stop)), rows(new)
        self.posted, self.heard = [], []

    def answer(self, request):
        if request.method == "POST":
            self.posted += json.loads(request.body)
            return Reply()
        if request.path == "/rows":
            return [row for row in self.all if row["changed"] >= int(request.query.get("since", 0))]
        first = int(request.headers.get("Last-Event-ID", -1)) + 1
        events = "".join(f"id: {row['id']}\ndata: {json.dumps(row)}\n\n" for row in self.all[first:])
        return Reply(events.encode(), headers={"Content-Type": "text/event-stream"})

    def talk(self, connection):
        for row in self.new if connection.request.path == "/in" else ():
            connection.send(json.dumps(row))
        for message in connection:
            self.heard.append(json.loads(message))


def graph_of(site, sockets):
    cursor = c.HTTP("cursor", f"{site}/rows", cursor="changed", params=lambda since: {"since": since})
    key = c.HTTP("key", f"{site}/rows", key="id")
    events, socket = c.SSE("events", f"{site}/events"), c.WebSocket("socket", f"{sockets}/in")
    return sw.Graph(
        "web",
        *(source >> sw.Collect(f"by-{source.name}") for source in (cursor, key, events, socket)),
        cursor >> c.HTTPEndpoint("posts", site),
        socket >> c.WebSocketOut("relay", f"{sockets}/out"),
    )


async def copy(shop, *, resume):
    """Suspend the run when the last row of the shop has arrived everywhere."""
    with WebSite(shop.answer) as site, serve(shop.talk, "127.0.0.1", 0) as sockets:
        Thread(target=sockets.serve_forever, daemon=True).start()
        graph = graph_of(site.address, f"ws://127.0.0.1:{sockets.socket.getsockname()[1]}")
        run = graph.start(store=sw.FolderStore("state", keep=1), resume=resume)
        await run.started()
        last = shop.all[-1]
        await until(run, lambda: all(last in run[f"by-{name}"].items for name in SOURCES))
        await until(run, lambda: last in shop.posted and last in shop.heard)
        await run.suspend()
    return run


if __name__ == "__main__":
    with packing(sys.argv[1], "web"):
        asyncio.run(copy(Shop(BEFORE), resume=False))
