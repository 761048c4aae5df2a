"""However a trace ends, it says so truly, closes its sources, and leaves runs and the user's data as they were."""

import asyncio
import logging
import signal
from collections import Counter

import pytest
from pydantic import SecretStr

import streamweave_lab as sw
from streamweave_lab.engine.tracing import steps
from streamweave_lab.errors import RunFailedError
from tests.messages import wording
from tests.waiting import until


class Numbers(sw.Source):
    def __init__(self, name, calls, count=10):
        super().__init__(name)
        self.note, self.count = calls.append, count

    def opened(self):
        self.note("opened")

    def poll(self, limit):
        self.position += 1
        return [self.position] if self.position <= self.count else sw.END

    def seek(self, position):
        self.position = position

    def closed(self):
        self.note("closed")


class Seen(sw.Step):
    def __init__(self, name):
        super().__init__(name)
        self.seen = Counter()

    def on_item(self, item):
        self.seen[item["k"]] += 1
        self.emit(self.out, {**item, "seen": self.seen[item["k"]]})


def doubled_in_place(row):
    row["v"] *= 2
    return row


def test_tracing_twice_and_then_running_gives_the_same_results():
    rows = [{"k": n % 2, "v": n} for n in range(6)]
    way = sw.Replay("rows", rows) >> sw.Map("double", doubled_in_place) >> Seen("seen") >> sw.Collect("out")
    graph = sw.Graph("g", way)
    first, second = graph.trace(), graph.trace()
    assert first.follow(rows[3]).became["double.out"] == [{"k": 1, "v": 6}]
    assert first.results == second.results == {"out": graph.run_to_end()["out"].items}


def test_a_live_run_of_the_graph_is_untouched(caplog):
    rows = [{"k": n % 2, "t": n} for n in range(6)]
    queue = sw.Queue("rows", time="t")
    window = sw.Window("w", {"most": sw.max("seen")}, sw.Tumbling("4s"))
    graph = sw.Graph(
        "g", queue >> sw.Deduplicate("once", key="t", within=100) >> Seen("seen") >> window >> sw.Collect("out")
    )

    async def main():
        run = graph.start()
        for row in rows[:3]:
            await queue.put(row)
        await until(lambda: not queue.waiting, every=0)
        await queue.put(rows[3])
        before = (sw.runs(), run.status().events, [node.items_out for node in run.status().nodes])
        with caplog.at_level(logging.DEBUG):
            caplog.clear()
            trace = graph.trace(inputs={"rows": [*rows, {"k": 0, "t": 0.5}]})
            assert not caplog.records
        assert before == (sw.runs(), run.status().events, [node.items_out for node in run.status().nodes])
        for row in rows[4:]:
            await queue.put(row)
        await run.drain()
        assert run["out"].items == trace.results["out"]

    asyncio.run(main())


def endless(item):
    signal.raise_signal(signal.SIGINT)
    while True:
        pass


@pytest.mark.parametrize(
    ("function", "items", "error"),
    [
        (lambda n: [n], 100, None),
        (lambda n: [n], 3, None),
        (lambda n: [1 / 0], 100, None),
        (lambda n: range(1000), 100, ValueError),
        (endless, 100, KeyboardInterrupt),
    ],
    ids=["end", "cut", "failure", "too large", "Ctrl-C"],
)
def test_a_source_is_closed_after_every_kind_of_end(function, items, error, monkeypatch):
    monkeypatch.setattr(steps, "MOST_STEPS", 100)
    calls = []
    graph = sw.Graph("g", Numbers("rows", calls) >> sw.FlatMap("f", function) >> sw.Count("n"))

    async def main():  # a running loop would keep Ctrl-C for itself
        try:
            graph.trace(items=items)
        except BaseException as raised:
            return type(raised)
        return None

    assert asyncio.run(main()) is error
    assert calls == ["opened", "closed"]


def test_a_source_is_closed_if_another_cannot_be_opened(tmp_path):
    calls, out = [], sw.Count("n")
    (tmp_path / "gone").touch()
    absent = sw.connectors.Lines("absent", tmp_path / "gone")
    (tmp_path / "gone").unlink()
    with pytest.raises(RunFailedError):
        sw.Graph("g", Numbers("a", calls) >> out, absent >> out, Numbers("b", calls) >> out).trace()
    assert calls == ["opened", "closed"]


def test_a_failing_function_ends_the_trace_at_its_item():
    graph = sw.Graph("g", sw.Replay("rows", [2, 1, 0, 4]) >> sw.Map("invert", lambda n: 1 / n) >> sw.Collect("out"))
    trace = graph.trace()
    assert trace.results == {"out": [0.5, 1]}
    assert "It ends after item 3, because invert failed with ZeroDivisionError(" in repr(trace)
    assert trace.follow(0).ends == {"invert": "refused"}
    with pytest.raises(ValueError, match="ends after 3 items, because invert failed"):
        trace.follow(4)


@pytest.mark.parametrize("idle_after", [None, pytest.param(1, marks=pytest.mark.long)])
def test_nodes_that_wait_for_each_other_are_named(idle_after):
    rows = sw.Replay("rows", range(100), time=float, idle_after=idle_after)
    none, pairs = sw.Filter("none", lambda n: False), sw.Zip("pairs", hold=2)
    trace = sw.Graph("g", (rows >> pairs.left).capacity(2), rows >> none >> pairs.right, pairs >> sw.Count("n")).trace()
    assert trace.failure == wording("a stuck trace")
    assert trace.follow(n=2).ends == {"none": "dropped", "pairs": "unfinished"}


def test_a_source_that_waits_for_ever_is_cut():
    class Silent(Numbers):
        def poll(self, limit):
            return super().poll(limit) if self.position < 2 else sw.Wait(1)

    trace = sw.Graph("g", Silent("rows", []) >> sw.Count("n")).trace()
    assert repr(trace).endswith("2 results.\nrows may get more items, so the last results may be incomplete.")


def test_an_empty_source_gives_an_empty_trace():
    trace = sw.Graph("g", sw.Replay("rows", [], time=float) >> sw.Collect("out")).trace()
    assert repr(trace) == "Trace of g: 0 items, 0 results."
    assert trace.to_pandas().empty
    with pytest.raises(ValueError, match="it has no results at all"):
        trace.why(1)


def test_a_source_that_a_take_has_stopped_says_so():
    trace = sw.Graph("g", sw.Replay("rows", range(100)) >> sw.Take("few", 2) >> sw.Collect("out")).trace()
    assert "rows was stopped, because no node needs more of its items." in repr(trace)


@pytest.mark.parametrize("limit", ["MOST_STEPS", "MOST_LINKS"])
def test_too_large_a_trace_names_the_node_and_the_way_out(limit, monkeypatch):
    monkeypatch.setattr(steps, limit, 200)
    window = sw.Window("wide", sw.count(), sw.Sliding("1000s", every=1))
    with pytest.raises(ValueError, match=wording("too large a trace")):
        sw.Graph("g", sw.Replay("rows", [1], time=float) >> window >> sw.Count("n")).trace()


# What may be shown


def all_texts(trace):
    texts = [repr(trace), str(trace.failure), *trace.to_pandas()["reason"]]
    texts += [repr(trace.follow(n=n)) for n in range(1, len(trace.items) + 1)]
    texts += [repr(trace.why(n=n)) for n in range(1, sum(map(len, trace.results.values())) + 1)]
    for ask in (trace.follow, trace.why):
        with pytest.raises(ValueError, match="no such") as raised:
            ask({"absent": "hunter22"})
        texts.append(str(raised.value))
    return texts


def leaking(name, **options):
    """A graph in which `name` is in an item, a key, a late item, a refusal and the failure."""
    rows = [{"name": name, "t": t} for t in (1, 2, 12, 3, 30, 40)]
    picky = sw.Map("picky", lambda row: row if row["t"] != 2 else float(row["name"]))
    fatal = sw.Map("fatal", lambda row: row if row["t"] != 40 else {}[row["name"]])
    tens = sw.Window("tens", {"n": sw.count()}, sw.Tumbling("10s"), key="name")
    way = sw.Replay("rows", rows, time="t") >> picky >> fatal >> tens >> sw.Collect("out")
    return sw.Graph("g", way, picky.error >> sw.Collect("bad"), **options)


@pytest.mark.parametrize("redact", [lambda port, item: "***", lambda port, item: {**item, "name": "***"}])
def test_redaction_holds_in_every_text(redact):
    trace = leaking("hunter22", redact=redact).trace()
    assert trace.failure
    assert "hunter22" not in repr([all_texts(trace), trace.to_pandas().to_dict()])


def test_secrets_show_in_no_text():
    class Settings(sw.Config):
        password: SecretStr = SecretStr("hunter22")

    trace = leaking("hunter22").trace(Settings())
    assert "hunter22" not in repr([all_texts(trace), trace.to_pandas().to_dict()])


def test_wrong_arguments_are_not_quoted():
    graph = leaking("hunter22", redact=lambda port, item: "***")
    for arguments in ({"items": ["hunter22"]}, {"inputs": ["hunter22"]}, {"inputs": {"rows": "hunter22"}}):
        with pytest.raises(ValueError, match="graph 'g'") as raised:
            graph.trace(**arguments)
        assert "hunter22" not in str(raised.value)


def test_the_text_of_items_and_errors_forges_no_line_and_no_terminal_code():
    class Forger(str):
        def __repr__(self):
            return "x\nEnd: forged\x1b[2J\u202e"

    texts = "\n".join(all_texts(leaking(Forger("x")).trace()))
    assert "forged" in texts
    assert not any(part in texts for part in ("\nEnd: forged", "\x1b", "\u202e"))
