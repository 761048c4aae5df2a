"""The sources and sinks that connect a graph to outside systems, with a folder for each system.

This module exports their public classes. It imports each class only when it is first used, so that `import
streamweave_lab` stays quick and needs none of the optional packages. To add a connector, list it three times below: for
type checkers, in `__all__`, and in `_NAMES_BY_MODULE`.

Read `files/read/text_sources.py` first.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.read.columnar.sources import Arrow, Parquet
    from streamweave_lab.connectors.files.read.json_array import JSONArray
    from streamweave_lab.connectors.files.read.log_sources import AccessLog, Logfmt, Syslog
    from streamweave_lab.connectors.files.read.text_sources import CSV, JSONLines, Lines
    from streamweave_lab.connectors.files.read.xlsx import XLSX
    from streamweave_lab.connectors.files.write.lines.sink import JSONLinesFile
    from streamweave_lab.connectors.files.write.spooled.columnar import ArrowFile, ParquetFile
    from streamweave_lab.connectors.files.write.spooled.csv_file import CSVFile
    from streamweave_lab.connectors.kafka.reading.source import Kafka
    from streamweave_lab.connectors.kafka.server import KafkaServer
    from streamweave_lab.connectors.kafka.writing.sink import KafkaTopic
    from streamweave_lab.connectors.lakes.delta_source import Delta
    from streamweave_lab.connectors.lakes.delta_table import DeltaTable
    from streamweave_lab.connectors.lakes.iceberg_table import IcebergTable
    from streamweave_lab.connectors.messages.message import Message
    from streamweave_lab.connectors.mqtt.server import MQTTServer
    from streamweave_lab.connectors.mqtt.sink import MQTTTopic
    from streamweave_lab.connectors.mqtt.source import MQTT
    from streamweave_lab.connectors.redis.server import RedisServer
    from streamweave_lab.connectors.redis.sink import RedisStream
    from streamweave_lab.connectors.redis.source import Redis
    from streamweave_lab.connectors.samples.hostmetrics import HostMetrics, HostReading
    from streamweave_lab.connectors.samples.nycflights import Flight, FlightRow, NYCFlights, parse_flight
    from streamweave_lab.connectors.samples.nycweather import NYCWeather, Weather
    from streamweave_lab.connectors.sql.postgres.reading.server import PostgresServer
    from streamweave_lab.connectors.sql.postgres.reading.source import Postgres
    from streamweave_lab.connectors.sql.postgres.table import PostgresTable
    from streamweave_lab.connectors.sql.sqlite.table import SQLiteTable
    from streamweave_lab.connectors.web.polling.source import HTTP
    from streamweave_lab.connectors.web.posting.sink import HTTPEndpoint
    from streamweave_lab.connectors.web.push.sse import SSE
    from streamweave_lab.connectors.web.push.websocket import WebSocket, WebSocketOut
    from streamweave_lab.connectors.web.server import WebServer

__all__ = [
    "CSV",
    "HTTP",
    "MQTT",
    "SSE",
    "XLSX",
    "AccessLog",
    "Arrow",
    "ArrowFile",
    "CSVFile",
    "Delta",
    "DeltaTable",
    "Flight",
    "FlightRow",
    "HTTPEndpoint",
    "HostMetrics",
    "HostReading",
    "IcebergTable",
    "JSONArray",
    "JSONLines",
    "JSONLinesFile",
    "Kafka",
    "KafkaServer",
    "KafkaTopic",
    "Lines",
    "Logfmt",
    "MQTTServer",
    "MQTTTopic",
    "Message",
    "NYCFlights",
    "NYCWeather",
    "Parquet",
    "ParquetFile",
    "Postgres",
    "PostgresServer",
    "PostgresTable",
    "Redis",
    "RedisServer",
    "RedisStream",
    "SQLiteTable",
    "Syslog",
    "Weather",
    "WebServer",
    "WebSocket",
    "WebSocketOut",
    "parse_flight",
]

_NAMES_BY_MODULE = {
    "files.write.spooled.columnar": ("ArrowFile", "ParquetFile"),
    "files.read.columnar.sources": ("Arrow", "Parquet"),
    "files.write.spooled.csv_file": ("CSVFile",),
    "files.read.json_array": ("JSONArray",),
    "files.read.log_sources": ("AccessLog", "Logfmt", "Syslog"),
    "files.read.xlsx": ("XLSX",),
    "files.read.text_sources": ("CSV", "JSONLines", "Lines"),
    "samples.hostmetrics": ("HostMetrics", "HostReading"),
    "files.write.lines.sink": ("JSONLinesFile",),
    "kafka.reading.source": ("Kafka",),
    "kafka.server": ("KafkaServer",),
    "kafka.writing.sink": ("KafkaTopic",),
    "lakes.delta_source": ("Delta",),
    "lakes.delta_table": ("DeltaTable",),
    "lakes.iceberg_table": ("IcebergTable",),
    "messages.message": ("Message",),
    "samples.nycflights": ("Flight", "FlightRow", "NYCFlights", "parse_flight"),
    "samples.nycweather": ("NYCWeather", "Weather"),
    "mqtt.server": ("MQTTServer",),
    "mqtt.sink": ("MQTTTopic",),
    "mqtt.source": ("MQTT",),
    "sql.postgres.reading.server": ("PostgresServer",),
    "sql.postgres.reading.source": ("Postgres",),
    "redis.server": ("RedisServer",),
    "redis.sink": ("RedisStream",),
    "redis.source": ("Redis",),
    "sql.postgres.table": ("PostgresTable",),
    "sql.sqlite.table": ("SQLiteTable",),
    "web.server": ("WebServer",),
    "web.push.sse": ("SSE",),
    "web.push.websocket": ("WebSocket", "WebSocketOut"),
    "web.polling.source": ("HTTP",),
    "web.posting.sink": ("HTTPEndpoint",),
}


def __getattr__(name: str) -> Any:
    for module, names in _NAMES_BY_MODULE.items():
        if name in names:
            return getattr(import_module(f"{__name__}.{module}"), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return [*globals(), *__all__]
