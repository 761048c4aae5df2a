"""A warning quotes no value of an item if the graph has a `redact`."""

import pandas as pd
import pytest

import streamweave_lab as sw


def warning_of(source, event, **options):
    with pytest.warns(RuntimeWarning) as caught:
        run = sw.Graph("g", source >> sw.Count("out"), **options).run_to_end()
    [message] = [each.message for each in run.events if each.event == event]
    assert any(message in str(each.message) for each in caught)
    return message


def hidden(port, item):
    return "***"


@pytest.mark.parametrize(
    ("value", "zone", "event", "quote"),
    [
        (20240301, None, "source.time_unit", "20240301"),
        (1_709_251_200_000, None, "source.time_unit", "1.709"),
        ("2024-10-27 02:30", "Europe/Berlin", "source.repeated_hour", "02:30"),
    ],
)
def test_a_misread_time_is_quoted_only_without_redact(value, zone, event, quote):
    def source():
        return sw.Replay("rows", [{"date": value}], time="date", zone=zone)

    assert quote in warning_of(source(), event)
    assert quote not in warning_of(source(), event, redact=hidden)
    notes = sw.Graph("g", source() >> sw.Count("out"), redact=hidden).trace()._recording.notes
    assert notes
    assert quote not in str(notes)


def test_a_row_that_may_be_the_header_is_named_by_its_number(tmp_path):
    rows = [["tag", "value", "size"], [None] * 3, ["b", "Smith", "big"], ["c", 3, 1], ["d", 4, 2]]
    pd.DataFrame(rows).to_excel(path := tmp_path / "a.xlsx", header=False, index=False)
    message = warning_of(sw.connectors.XLSX("rows", path), "source.header_unclear", redact=hidden)
    assert "row 3" in message
    assert "Smith" not in message
