"""A live system in memory, with a source and a sink that have nothing but what the base classes give them."""

import threading

import streamweave_lab as sw
from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.connectors.messages.message import Origin
from streamweave_lab.connectors.messages.sink import MessageSink
from streamweave_lab.connectors.messages.source import MessageSource
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from tests import waiting


class Board:
    """`log` has payloads by their offsets, which may have holes. A test sets `error` to make every call fail."""

    def __init__(self, payloads=(), *, ends=True):
        self.log = dict(enumerate(payloads))
        self.begins, self.ends, self.error = 0, ends, None
        self.written, self.logins, self.limits, self.calls = [], [], [], 0
        self.written_at = SYSTEM_CLOCK.wall()
        self.is_free = threading.Event()
        self.is_free.set()

    def __deepcopy__(self, _):
        return self

    def answer(self):
        self.calls += 1
        self.is_free.wait()
        if self.error is not None:
            raise self.error


class Reader(sw.SplitReader):
    def __init__(self, source):
        self.source, self.board = source, source.board
        self.board.logins.append(source.server)
        self.board.answer()

    def add(self, split, position):
        self.at = position or 0

    def acknowledge(self, positions):
        self.board.answer()

    def backlogs(self):
        self.board.answer()
        return {"log": len(self._left())}

    def _left(self):
        return [offset for offset in list(self.board.log) if offset >= self.at]

    def read(self, splits, limit, timeout):
        board = self.board
        board.answer()
        board.limits.append(limit)
        if self.at < board.begins:
            gap, self.at = f"offsets {self.at} to {board.begins - 1} are gone", board.begins
            yield sw.Chunk("log", [], self.at, gap=gap)
        offsets = self._left()[:limit]
        items = self.source._items([board.log[each] for each in offsets], lambda n: Origin("log", offsets[n]))
        self.at = offsets[-1] + 1 if offsets else self.at
        left, times = len(self._left()), (board.written_at, board.written_at) if offsets else None
        yield sw.Chunk("log", items, self.at, board.ends and not left, left, times, lambda n: offsets[n - 1] + 1)


class FromBoard(MessageSource):
    _server_type = ServerSettings

    def __init__(self, board, server="board://here", **options):
        super().__init__("in", server, **options)
        self.board = board

    def splits(self):
        return ["log"]

    def reader(self):
        return Reader(self)


class Writer:
    def __init__(self, sink):
        self.board, self.row, self._sink = sink.board, sink._payload, sink

    def rows(self, items):
        return self._sink._payloads(items)

    def check(self):
        self.board.logins.append(self._sink.server)
        self.board.answer()

    def write(self, pending):
        self.board.answer()
        self.board.written += pending.rows

    def close(self):
        pass


class ToBoard(MessageSink):
    _server_type = ServerSettings

    def __init__(self, board, server="board://here", **options):
        super().__init__("out", server, **options)
        self.board = board

    def destination(self):
        return Writer(self)


def numbers(count):
    return [str(n).encode() for n in range(count)]


async def until(run, condition):
    """Only for `tests/promises/`. Other tests call `waiting.until` themselves."""
    await waiting.until(condition, during=run)
