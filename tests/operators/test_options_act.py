"""No option is silently ignored. The matrix of nodes, sizes and options is read from the code."""

import inspect
import re
from dataclasses import fields, replace
from typing import get_args

import pytest

import streamweave_lab as sw
from streamweave_lab.errors import GraphError, StateError
from streamweave_lab.operators.windows.sizes import Size
from streamweave_lab.testing import Drive

HOUR = sw.Tumbling(seconds=3600)
USUAL = [HOUR, sw.Sliding(seconds=3600, every=1800), sw.Session(gap=900), sw.Counting(3), sw.ProcessingTime(3600)]
OTHER = {"seconds": 7200, "every": 1200, "offset": 700, "zone": "Asia/Kolkata", "gap": 300, "items": 4}
TIMES = [*range(0, 12_000, 500)]


def one_key(_item):
    return 0


def join(size):
    return sw.WindowJoin("node", one_key, one_key, size)


NODES = {
    "Window of panes": lambda size, **more: sw.Window("node", lambda pane: pane.items, size, **more),
    "Window with a fold": lambda size: sw.Window("node", sw.sum(float), size),
    "Window with lateness": lambda size: sw.Window("node", sw.sum(float), size, allowed_lateness=50),
    "WindowJoin": join,
}


def graph(node, times=TIMES, **pace):
    inputs = [sw.Replay(f"to_{name}", times, time=float, **pace) >> port for name, port in node.inputs.items()]
    return sw.Graph("g", *inputs, node >> sw.Collect("out"), node.late >> sw.Collect("late"))


def results(node, times=TIMES):
    return [getattr(item, "value", item) for item in graph(node, times, every=500).run_to_end()["out"].items]


def test_the_matrix_has_every_size_and_every_node_that_takes_one():
    assert {*map(type, USUAL)} == {*get_args(Size)}
    size = re.compile(rf"\b(Size|{'|'.join(kind.__name__ for kind in get_args(Size))})\b")
    nodes = [kind for name in sw.__all__ if inspect.isclass(kind := getattr(sw, name)) and issubclass(kind, sw.Node)]
    taking = {kind for kind in nodes if size.search(str(inspect.signature(kind.__init__)))}
    assert taking == {type(make(HOUR)) for make in NODES.values()}


@pytest.mark.parametrize("node", NODES)
@pytest.mark.parametrize(("size", "option"), [(size, f.name) for size in USUAL for f in fields(size)], ids=str)
def test_every_option_of_a_size_changes_the_results_or_the_size_is_refused(node, size, option):
    make, other = NODES[node], replace(size, **{option: OTHER[option]})
    if size in {"WindowJoin": USUAL[1:], "Window with lateness": USUAL[3:]}.get(node, ()):
        with pytest.raises(GraphError, match=type(size).__name__):
            make(other)
    else:
        assert results(make(other)) != results(make(size))


@pytest.mark.parametrize("size", USUAL, ids=str)
@pytest.mark.parametrize("option", sw.Window.__init__.__kwdefaults__)
def test_every_option_of_a_window_changes_the_results_or_is_refused(size, option):
    make, times = NODES["Window of panes"], [*TIMES, 30_000, 5]
    values = {"key": lambda n: n % 1000, "allowed_lateness": 36_000, "early": 100, "final": True, "empty_for": 7200}
    values |= {"expire_after": 60, "expire_by": "event_time"}
    given = {option: values[option]}
    needed = {"final": {"allowed_lateness": 36_000}, "expire_by": {"expire_after": 60}}.get(option, {})
    refusing = {"allowed_lateness": USUAL[3:], "final": USUAL[3:], "empty_for": USUAL[2:]}
    refusing |= dict.fromkeys(("expire_after", "expire_by"), (*USUAL[:3], *USUAL[4:]))
    if size in refusing.get(option, ()):
        with pytest.raises(GraphError, match="|".join([option, *needed])):
            make(size, **given, **needed)
    else:
        assert results(make(size, **given, **needed), times) != results(make(size, **needed), times)


@pytest.mark.parametrize("where", [{}, {"shards": 2}], ids=str)
@pytest.mark.parametrize(
    "size",
    [sw.Tumbling(seconds=7200, offset=-700.5), sw.Tumbling(seconds=86400, offset=60, zone="Europe/Berlin")],
    ids=str,
)
def test_a_join_pairs_the_items_that_a_window_puts_together(size, where):
    times = range(1_729_900_000, 1_730_150_000, 3000)  # the clocks go back
    pairs = [(a, b) for pane in results(NODES["Window of panes"](size), times) for a in pane for b in pane]
    assert graph(join(size), times).run_to_end(**where)["out"].items == pairs


def test_an_item_is_late_for_a_join_at_the_end_of_its_shifted_window_whatever_the_batches():
    times = [40.0, 70.0, 50.0, 91.0, 89.0]
    ports = ["left", "left", "right", "left", "right"]
    drive = sw.testing.check_logic(join(sw.Tumbling(seconds=60, offset=30)), times, times, ports=ports)
    assert (drive.out["out"], drive.late_items) == ([(40, 50), (70, 50)], [89])


def test_a_join_resumes_only_with_the_offset_of_its_open_windows(tmp_path):
    size, store = replace(HOUR, offset=700), sw.FolderStore(tmp_path)
    graph(join(size), TIMES[:5]).run_to_end(store=store, at_end="suspend")
    with pytest.raises(sw.errors.StreamweaveError, match="offset=700"):
        graph(join(HOUR)).run_to_end(store=store, resume=True)
    assert graph(join(size)).run_to_end(store=store, resume=True)["out"].items == results(join(size))


def test_state_that_was_saved_while_a_join_ignored_options_continues_if_its_windows_are_the_same():
    state = {"reached": 0.0, "windows": {0.0: [(True, 0, "left")]}}
    for size in (HOUR, replace(HOUR, zone="Europe/Berlin")):
        drive = Drive(join(size))
        drive.node.restore(state)
        assert drive.batch(["right"], [5.0], "right").finish().out["out"] == [("left", "right")]
    with pytest.raises(StateError, match="offset= and zone="):
        Drive(join(replace(HOUR, offset=700))).node.restore(state)


@pytest.mark.parametrize(
    ("option", "make"),
    [
        ("every", lambda **given: sw.CombineLatest("node", "a", "b", **given)),
        *(
            (o, lambda **given: sw.Enrich("node", max, key=id, table_key=id, as_of=False, **given))
            for o in ("every", "hold")
        ),
        *((o, lambda **given: sw.Replay("node", [], **given)) for o in ("lag", "ahead")),
    ],
)
def test_an_option_that_cannot_act_gives_a_warning_at_the_line_that_has_it(option, make):
    with pytest.warns(UserWarning, match=f"{option}=") as caught:
        make(**{option: 5})
    assert [warning.filename for warning in caught] == [__file__]


def test_a_keyed_step_warns_of_an_option_that_was_set_too_late():
    class Sorted(sw.KeyedStep):
        in_order = True

    node = Sorted("node", key=one_key)
    node.every = 60
    assert [event[0] for event in Drive(node).events] == ["node.option_ignored"]
