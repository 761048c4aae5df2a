"""HTTPEndpoint: the sink that sends items to a web API by POST.

This class only checks and keeps the arguments. For each run, the engine calls `destination()` and gets the object that
sends the requests.
"""

from __future__ import annotations

from importlib import import_module
from typing import Literal

from streamweave_lab.config.model import Config
from streamweave_lab.connector_base.checks import check_choice
from streamweave_lab.connector_base.destination import Destination
from streamweave_lab.connector_base.server import ServerArgument
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.web.server import WebServer
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import show


class HTTPEndpoint(MessageSink[WebServer]):
    """Sends items by POST, at least once and in their order, as JSON arrays or with `format="jsonl"` as JSON Lines.

    A request has the items that are waiting, at most `batch`. With `batch=None`, each item is the body of a request.

    The sink acts on the server's answer:

    - Any 2xx counts as success.
    - While the server is away, the sink waits and repeats the request with the same header Idempotency-Key. After a
      crash, the key may differ.
    - After 413, it sends less at a time.
    - After 400 or 422, it sends halves until it has found the refused items, which leave by the port `error`. So the
      server must store nothing of a request that it refuses.
    - A 409 fails the run, with two exceptions in which the sink waits. One is a 409 with Retry-After. The other is
      that the server may still work on a request whose answer was lost: the sink then allows it 10 s, or as long again
      as that request took.
    """

    _server_type = WebServer  # the base class turns an address into this

    def __init__(
        self,
        name: str,
        server: ServerArgument,
        *,
        batch: int | None = 500,
        format: Literal["json", "jsonl"] = "json",  # noqa: A002 - the usual name for this argument
        config: type[Config] | None = None,
    ) -> None:
        with needing("HTTPEndpoint", "web", "httpx"):
            import_module("httpx")
        super().__init__(name, server, config=config)
        if batch is not None and (type(batch) is not int or batch < 1):
            raise GraphError(f"{self!r}: batch must be a number of items above 0, or None, not {show(batch)}")
        check_choice(self, "format", format, ("json", "jsonl"))
        self.batch = batch
        self.as_lines = format == "jsonl"

    def destination(self) -> Destination:
        """Return the destination of one run."""
        from streamweave_lab.connectors.web.posting.destination import PostDestination

        return PostDestination(self)
