"""What an example needs around it: servers on loopback, files and variables. Each run gets a new World."""

import json
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import ModuleType, SimpleNamespace

import numpy as np
import pytest

import streamweave_lab as sw
import streamweave_lab.examples
from tests.connectors.sql.following.shop import Shop, logical_server
from tests.manual.inputs import BAD, output_of
from tests.systems.servers.models import answer_of_a_model, pointing_at
from tests.systems.servers.mosquitto import Mosquitto
from tests.systems.servers.redis import RedisProcess
from tests.systems.servers.web import Reply, WebSite
from tests.systems.web.test_websocket import Sockets
from tests.waiting import wait_until


class World(ExitStack):
    """The surroundings of an example that needs nothing. `request` is that of pytest."""

    can_be_stepped = True
    """Whether the test may pause the run, and step it to the middle of its input."""
    seconds_between_looks = 0.09
    """How often the test looks whether it is time to suspend a paced source."""

    def __init__(self, request):
        super().__init__()
        self.request = request
        module = ModuleType("example_of_the_manual")
        self.names = vars(module)
        """The variables of the example."""
        self.replacements = {}
        """Texts of the example, such as addresses, and what stands in their place."""
        self.patch = self.enter_context(pytest.MonkeyPatch.context())
        self.patch.setitem(sys.modules, module.__name__, module)  # a store finds classes by their module

    def prepare(self):
        """Set up what the example needs."""

    def config(self):
        """Return the configuration to start with."""

    def output_of(self, node):
        return output_of(node)


class Shorter(World):
    """The example has thousands of items, so that a reader can watch it. Each would take a step of its own here."""

    def __init__(self, whole, part, request):
        super().__init__(request)
        self.replacements[whole] = part


class Answering(World):
    """The example has a call that hangs, for which a suspend would wait."""

    def prepare(self):
        self.replacements |= {'"label", hangs)': '"label", label)', 'await run.set_aside("label")': ""}


class Plant(World):
    def config(self):
        return self.names["Plant"]()


class Silence(World):
    """The example is about a silence of a minute, which a suspend at its beginning would cut short."""

    can_be_stepped = False
    seconds_between_looks = 40


class Union(World):
    """Two streams merge, so the order of their items depends on timing."""

    def output_of(self, node):
        return sorted(output_of(node))


class Early(World):
    """Early results go by the clock, so only the last result is always the same."""

    def output_of(self, node):
        return output_of(node)[-1:]


class RefusedFile(World):
    def prepare(self):
        failures = [{"node": "parse", "item": {"price": f"{n},5"}, "error": "ValueError()"} for n in range(3)]
        Path("refused.jsonl").write_text("".join(f"{json.dumps(each)}\n" for each in failures))
        self.names["corrected"] = sw.Map("parse", lambda row: float(row["price"].replace(",", ".")))


class Labels(World):
    def prepare(self):
        def answer(request):
            review = json.loads(request.body)
            return Reply(status=400) if review == BAD else {"label": review["text"].upper()}

        self.replacements["http://localhost:8000"] = self.enter_context(WebSite(answer)).address
        self.callback(lambda: self.names["client"].close())


class Model(World):
    """A stand-in for the model, which is a large download."""

    def prepare(self):
        model = SimpleNamespace(encode=lambda texts: np.array([[len(text), 1] for text in texts]))
        library = SimpleNamespace(SentenceTransformer=lambda _: model)
        self.patch.setitem(sys.modules, "sentence_transformers", library)


class ModelService(World):
    def prepare(self):
        self.replacements = pointing_at(self.enter_context(WebSite(answer_of_a_model)))
        self.callback(lambda: self.names["client"].close())


class Catalog(World):
    def prepare(self):
        self.callback(lambda: self.names["catalog"].close())


class Live(World):
    """The surroundings of a source that never ends by itself. The test gives it its input."""

    rows = tuple({"id": n, "at": n, "shop": "a"} for n in range(5))
    bad = BAD.encode()
    needs_a_listener = False
    """Whether input is lost unless the run has started."""

    def put(self, source, values):
        """Let values arrive at the source."""
        raise NotImplementedError

    def wait_for_listener(self):
        pass


def _as_bytes(value):
    return value if isinstance(value, bytes) else json.dumps(value).encode()


class Queues(Live):
    bad = BAD
    needs_a_listener = True

    def put(self, source, values):
        for each in values:
            source.put_nowait(each)


class Feed(Live):
    """Server-sent events, which continue after the id that the client names."""

    def prepare(self):
        self.events = []
        url = self.enter_context(WebSite(self._answer)).address
        feed = type("Feed", (ExitStack,), {"url": url})
        self.patch.setattr(streamweave_lab.examples, "LiveFeed", feed)
        self.replacements = {"await run.done()": "await run.stop()", ".items[0]": ".items"}

    def _answer(self, request):
        first = int(request.headers.get("Last-Event-ID", -1)) + 1
        events = [b"id: %d\ndata: %s\n\n" % each for each in enumerate(self.events)]
        return Reply(b"retry: 10\n\n" + b"".join(events[first:]), headers={"Content-Type": "text/event-stream"})

    def put(self, source, values):
        self.events += map(_as_bytes, values)


class Server(Live):
    """The surroundings of an excerpt that copies from one server to another."""

    def output_of(self, node):
        return output_of(node) if isinstance(node, sw.Collect) else self.received()

    def received(self):
        raise NotImplementedError


class Kafka(Server):
    def prepare(self):
        self.broker = self.request.getfixturevalue("kafka")
        self.orders, self.copies = self.broker.create_topic(), self.broker.create_topic()
        self.replacements = {
            '"localhost:9092", "orders"': f"{self.broker.address!r}, {self.orders!r}",
            '"localhost:9092", "copies"': f"{self.broker.address!r}, {self.copies!r}",
        }

    def put(self, source, values):
        self.broker.produce(self.orders, values)

    def received(self):
        return self.broker.read(self.copies)


class MQTT(Server):
    needs_a_listener = True

    def prepare(self):
        self.broker = self.enter_context(Mosquitto())
        self.heard = self.enter_context(self.broker.listening("copy/#"))
        address = f"mqtt://127.0.0.1:{self.broker.port}"
        self.replacements = {"mqtt://localhost": address, "mqtts://hub.example": address}

    def wait_for_listener(self):
        self.broker.wait_for_subscriber("plant/+/power")

    def put(self, source, values):
        self.broker.publish("plant/a/power", values)

    def received(self):
        self.broker.publish("copy/end", [b"end"])
        wait_until(lambda: self.heard and self.heard[-1].topic == "copy/end", what="the last message has come")
        return [(each.topic, each.payload) for each in self.heard[:-1]]


class Redis(Server):
    bad = {"id": BAD.encode() + b"\xff"}  # noqa: RUF012 - it is never changed

    def prepare(self):
        self.server = self.enter_context(RedisProcess(durable=False))
        self.replacements["redis://localhost:6379"] = self.server.address

    def put(self, source, values):
        self.server.add("clicks", values)

    def received(self):
        return [fields for _, fields in self.server.client.xrange("copies")]


class Followed(Server):
    """A table of PostgreSQL. It has no bad rows, so the bad item is a shop of its own."""

    bad = {"id": -1, "shop": BAD}  # noqa: RUF012 - it is never changed

    def prepare(self):
        self.shop = self.enter_context(Shop(self.enter_context(logical_server())))
        self.shop("CREATE TABLE orders (id int PRIMARY KEY, shop text)")
        self.replacements["postgresql://app@localhost/shop"] = self.shop.url

    def put(self, source, values):
        for row in values:
            self.shop("INSERT INTO orders VALUES (%s, %s)", row["id"], row["shop"])

    def received(self):
        return self.shop("SELECT * FROM totals ORDER BY shop")


class Mirrored(Followed):
    """A local folder stands for the bucket."""

    def prepare(self):
        super().prepare()
        self.replacements["s3://bucket/orders"] = "orders"

    def output_of(self, node):
        return output_of(node)


class Polled(Server):
    bad = BAD

    def prepare(self):
        self.orders = []
        self.shop, self.books = (self.enter_context(WebSite(each)) for each in (lambda _: self.orders, lambda _: b""))
        self.replacements = {"https://shop.example": self.shop.address, "https://books.example": self.books.address}

    def put(self, source, values):
        self.orders += values

    def received(self):
        bodies = [json.loads(each.body) for each in self.books.requests]
        return [row for body in bodies for row in (body if isinstance(body, list) else [body])]


class Relay(Server):
    def prepare(self):
        self.unsent = []
        self.exchange, self.board = Sockets(self._send), Sockets(lambda _: None)
        self.callback(self.exchange.stop)
        self.callback(self.board.stop)
        self.names["c"] = sw.connectors
        self.replacements = {
            "wss://exchange.example/feed": self.exchange.address,
            "wss://board.example/ticks": self.board.address,
        }

    def _send(self, connection):
        connection.recv()  # the subscription
        while self.unsent:
            connection.send(self.unsent.pop(0).decode())

    def put(self, source, values):
        self.unsent += map(_as_bytes, values)

    def received(self):
        wait_until(lambda: len(self.board.codes) == len(self.board.connections), what="the connections have ended")
        return self.board.heard


WORLDS = {
    "explore/calls.md:5": Answering,
    "explore/changing-tables.md:5": Followed,
    "explore/connectors/feeding.md:1": Queues,
    "explore/connectors/kafka.md:1": Kafka,
    "explore/connectors/lakes.md:3": Catalog,
    "explore/connectors/lakes.md:5": Mirrored,
    "explore/connectors/mqtt.md:1": MQTT,
    "explore/connectors/redis.md:1": Redis,
    "explore/connectors/streams.md:1": Feed,
    "explore/connectors/web.md:1": Polled,
    "explore/connectors/web.md:5": Relay,
    "explore/console.md:1": partial(Shorter, "sensor_readings(),", "sensor_readings().head(300),"),
    "explore/data.md:1": partial(Shorter, "range(30_000)", "range(300)"),
    "explore/operators.md:6": Union,
    "explore/recipes.md:9": Labels,
    "explore/recipes.md:10": Model,
    "explore/recipes.md:11": ModelService,
    "explore/recipes.md:12": ModelService,
    "explore/recipes.md:13": ModelService,
    "explore/slow-graphs.md:1": partial(Shorter, "range(5000)", "range(200)"),
    "explore/time.md:8": Silence,
    "explore/widgets.md:1": partial(Shorter, "range(3000)", "range(100)"),
    "explore/windows.md:11": Early,
    "reference/dead-letters.md:1": RefusedFile,
    "learn/tutorial.md:2": partial(Shorter, "frame,", "frame.head(800),"),  # the suspend is within the first alarm
    "operate/configuration.md:5": Plant,
    "operate/metrics.md:1": Queues,
    "operate/signals.md:3": Queues,
}
"""By page and number of the block."""
