"""Python prepares the picture of a trace; these tests check it without a browser."""

import json
import re
import sys
from base64 import b64decode
from pathlib import Path
from typing import Any, NamedTuple
from xml.etree import ElementTree

import pytest

import streamweave_lab as sw
from streamweave_lab.jupyter.lab.pictures import WIDGET
from streamweave_lab.jupyter.trace import widget
from streamweave_lab.jupyter.trace.labels import label_of
from streamweave_lab.jupyter.trace.scene import Mark
from tests.messages import wording

MARKUP = "</script><script>alert(1)</script>$$a$$@x\x07"


class Reading(NamedTuple):
    name: str
    second: float


READINGS = [Reading(*each) for each in zip("abcdef", (1, 7, 12, 3, 25, 8), strict=True)]


def traced(items: Any = READINGS, size: Any = None, *, lag: float = 0, most: int = 1000, **options: Any) -> Any:
    tens = sw.Window("tens", sw.count(), size or sw.Tumbling("10s"), **options)
    source = sw.Replay("readings", items, time="second", lag=lag)
    return sw.Graph("demo", source >> tens >> sw.Collect("out"), tens.late >> sw.Count("late")).trace(items=most)


def sent(trace: Any, **options: Any) -> dict[str, Any]:
    return json.loads(trace.plot(**options)._scenes)


def marks(trace: Any) -> list[tuple[str, int, float | None, str]]:
    (scene,) = sent(trace)["scenes"]
    return [(scene["looks"][m.look][0], m.tick, m.y, m.label) for m in (Mark(*each) for each in scene["marks"])]


def bands(trace: Any) -> list[tuple[Any, ...]]:
    names = "start", "end", "opened", "due", "closed", "is_cut"
    return [tuple(map(band.get, names)) for band in sent(trace)["scenes"][0]["bands"]]


def words_in_images(html: str) -> list[str]:
    images = [ElementTree.fromstring(b64decode(each)) for each in re.findall(r'xml;base64,([\w+/=]+)"', html)]
    return [text for image in images for text in image.itertext()]


def test_items_lie_at_their_arrival_and_time_and_results_where_they_were_sent() -> None:
    assert marks(traced()) == [
        ("item", 1, 1, "a, 1"),
        ("item", 2, 7, "b, 7"),
        ("item", 3, 12, "c, 12"),
        ("late", 4, 3, "d, 3"),
        ("item", 5, 25, "e, 25"),
        ("late", 6, 8, "f, 8"),
        ("result", 3, 5, "2"),
        ("result", 5, 15, "1"),
        ("result", 7, 25, "1"),
    ]


def test_the_watermark_rises_behind_the_newest_item_and_at_the_end() -> None:
    stairs = sent(traced(lag=10))["scenes"][0]["stairs"]["readings"]
    assert [(tick, time) for tick, time, _ in stairs] == [(1, -9), (2, -3), (3, 2), (5, 15), (7, None)]


def test_a_band_lasts_from_its_first_item_until_it_takes_no_more() -> None:
    assert bands(traced()) == [(0, 10, 1, 3, 3, False), (10, 20, 3, 5, 5, False), (20, 30, 5, 7, 7, False)]
    assert bands(traced(allowed_lateness=10, final=False))[0] == (0, 10, 1, 3, 5, False)


def test_a_session_that_ends_on_a_multiple_of_its_gap_closes_when_its_result_is_sent() -> None:
    items = [Reading("a", 5), Reading("b", 11), Reading("c", 16)]
    assert bands(traced(items, sw.Session(gap=5)))[0] == (5, 10, 1, 2, 2, False)


def test_keys_share_a_band_but_not_a_session() -> None:
    items = [Reading("a", 1), Reading("b", 1), Reading("a", 30)]
    assert [band[:2] for band in bands(traced(items, key="name"))] == [(0, 10), (30, 40)]
    assert [band[:2] for band in bands(traced(items, sw.Session(gap=5), key="name"))] == [(1, 6), (1, 6), (30, 35)]


@pytest.mark.parametrize(
    ("text", "label"),
    [
        ("{'at': 2024-06-01 06:00:00, 'sensor': 'f(x)=1', 'temp': 15.533333333333}", "f(x)=1, 15.5333"),
        ("WindowResult(key='ann', start=0.0, end=10.0, value=2)", "ann, 2"),
        ("(Order(number=1, weekend=True), Payment(number=1))", "1, True + 1"),
        ("()", "()"),
    ],
)
def test_a_label_has_only_the_values_of_an_item(text: str, label: str) -> None:
    assert label_of(text) == label


def test_what_the_cut_has_closed_is_marked() -> None:
    trace = traced(most=3)
    assert [band[-1] for band in bands(trace)] == [False, True]
    assert [look for look, *_ in marks(trace)[3:]] == ["result", "result closed by the cut"]


def test_an_item_that_missed_one_of_its_windows_is_partly_late_and_their_results_name_their_bounds() -> None:
    found = marks(traced([Reading("a", 1), Reading("b", 11), Reading("c", 7)], sw.Sliding("10s", every="5s")))
    assert [found[2][0], found[3][3]] == ["partly late", "-5 to 5: 1"]


def test_without_event_times_each_source_and_sink_has_a_lane_and_a_failure_is_said() -> None:
    some = sw.Replay("numbers", [1, 2, 0]) >> sw.Filter("some", lambda n: n != 2)
    trace = sw.Graph("plain", some >> sw.Map("inverse", lambda n: 1 / n) >> sw.Collect("out")).trace()
    whole = sent(trace)
    assert (whole["scale"], list(whole["lanes"])) == ("", ["numbers", "out"])
    assert [look for look, *_ in marks(trace)] == ["item", "left out", "refused", "result"]
    assert "1 left out" in repr(trace)
    assert "ZeroDivisionError" in whole["scenes"][0]["notes"][0]


@pytest.mark.parametrize(("times", "scale"), [([1.7e9, 1.7e9 + 60], "dates"), ([1, 9e9, 7], "seconds"), ([], "")])
def test_times_are_dates_only_if_all_are(times: list[float], scale: str) -> None:
    assert sent(traced([Reading("a", time) for time in times]))["scale"] == scale


def test_a_window_of_the_calendar_has_a_band() -> None:
    assert bands(traced([Reading("a", 1.7e9)], sw.Calendar("month", zone="UTC")))[0][:2] == (1698796800, 1701388800)


def test_traces_side_by_side_share_axes_that_have_room_for_both() -> None:
    short, long = traced(most=3), traced(lag=10)
    assert [sent(short, beside=long)[axis] for axis in "xy"] == [sent(long)[axis] for axis in "xy"]
    assert repr(short.plot(beside=long)) == f"{short!r}\n{long!r}"
    with pytest.raises(TypeError, match=wording("beside= needs a trace")):
        short.plot(beside=READINGS)


def test_an_output_has_the_same_text_and_the_same_small_picture_each_time() -> None:
    data, _ = traced()._repr_mimebundle_()
    assert data == traced()._repr_mimebundle_()[0]
    assert data["text/plain"] == repr(traced())
    assert {"d, 3", "late", "window of tens", "watermark of readings, lag 0 s"} <= {*words_in_images(data["text/html"])}
    assert len(data["text/html"]) < 10_000


def test_in_a_kernel_the_output_is_a_widget_that_hands_out_bokeh(monkeypatch: pytest.MonkeyPatch) -> None:
    picture, buffers = traced().plot(), []
    monkeypatch.setattr(widget, "in_kernel", lambda: True)
    monkeypatch.setattr(picture, "send", lambda _, given: buffers.extend(given))
    assert picture._repr_mimebundle_()[0][WIDGET]["model_id"] == picture.model_id
    picture._handle_custom_msg({"do": "library"}, [])
    assert b"Bokeh" in buffers[0]


def test_without_the_extra_console_a_trace_shows_its_text(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr("streamweave_lab.jupyter.trace.widget")
    monkeypatch.delitem(sys.modules, widget.__name__)
    monkeypatch.setitem(sys.modules, "bokeh", None)
    assert traced()._repr_mimebundle_() == {"text/plain": repr(traced())}


@pytest.mark.parametrize("size", [sw.Tumbling("10s"), sw.Session(gap=5)])
def test_a_page_has_neither_items_nor_keys_that_the_graph_redacts(size: Any, tmp_path: Path) -> None:
    people = [Reading(f"Zebulon{name}", second) for name, second in READINGS]
    path = sw.Replay("in", people, time="second") >> sw.Window("w", sw.count(), size, key="name") >> sw.Collect("out")
    open_page = sw.Graph("g", path).trace().save(tmp_path / "open.html").read_text()
    page = sw.Graph("g", path, redact=lambda port, item: "private").trace().save(tmp_path / "shut.html").read_text()
    assert "Zebulon" in open_page
    assert "private" in words_in_images(page)
    assert "Zebulon" not in page + "".join(words_in_images(page))


def test_an_item_that_is_passed_on_is_redacted_at_each_port() -> None:
    path = sw.Replay("in", [{"name": "Zebulon"}]) >> sw.Filter("all", bool) >> sw.Collect("out")
    trace = sw.Graph("g", path, redact=lambda port, item: item if port == "in.out" else "private").trace()
    assert [label for *_, label in marks(trace)] == ["Zebulon", "private"]


def test_markup_in_items_and_errors_stays_text(tmp_path: Path) -> None:
    def refuse(item: str) -> None:
        raise ValueError(item)

    trace = sw.Graph("g", sw.Replay("in", [MARKUP]) >> sw.Map("no", refuse) >> sw.Collect("out")).trace()
    page = trace.save(tmp_path / "trace.html").read_text()
    assert "<script>alert" not in page
    assert f"{MARKUP[:27]}…" in words_in_images(page)


def test_a_trace_is_saved_only_as_html(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match=wording("a trace is saved as HTML")):
        traced().save(tmp_path / "trace.png")
    assert not [*tmp_path.iterdir()]
