"""Headers that 0.1.0 found are still found, also after its checkpoints, which lack what the files have shown."""

from contextlib import closing
from pathlib import Path
from typing import Any

import openpyxl
import pytest

import streamweave_lab as sw
from streamweave_lab.testing.loop import run_virtual
from tests.promises.folders import held, run_until
from tests.promises.test_folders import a_while


@pytest.mark.parametrize("name", ["CSV", "XLSX"])
def test_the_first_file_still_settles_an_unclear_header(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("in").mkdir()
    clear, unclear = [["a", 1], ["b", 2]], [["c", 3], [], ["d", "much"], ["e", 5], ["f", 6]]
    for stem, rows in {"a": clear, "b": clear, "c": unclear}.items():
        book = openpyxl.Workbook()
        for row in (table := [["tag", "value"], *rows]):
            book.active.append(row)
        if name == "XLSX":
            book.save(f"in/{stem}.xlsx")
        else:
            Path(f"in/{stem}.csv").write_text("".join(",".join(map(str, row)) + "\n" for row in table))
    kind = getattr(sw.connectors, name)

    def snapshot(self: Any) -> Any:
        return {key: value for key, value in kind.snapshot(self).items() if key != "findings"}

    def graph(source: Any) -> sw.Graph:
        return sw.Graph("g", source("read", "in") >> sw.Collect("rows"))

    run_virtual(run_until("loop", graph(type(name, (held(kind, 4),), {"snapshot": snapshot})), a_while))
    with closing(sw.SqliteStore("state.db")) as store:
        run = graph(kind).run_to_end(store=store, resume=True)
    assert [row["tag"] for row in run["rows"].items] == [*"ababcdef"]


def test_the_title_of_a_report_without_rows_is_not_the_header_of_the_next_file(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("Report\n")
    (tmp_path / "b.csv").write_text("Report\n\ntag,value\na,1\nb,2\n")
    with pytest.warns(RuntimeWarning, match="other columns"):
        run = sw.Graph("g", sw.connectors.CSV("read", tmp_path) >> sw.Collect("rows")).run_to_end()
    assert list(run["rows"].items) == [{"tag": "a", "value": "1"}, {"tag": "b", "value": "2"}]


def test_a_row_of_texts_after_an_empty_one_is_data_if_it_shares_a_value_with_the_others(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("tag,value,unit\na,1,kg\n\nb,much,kg\nc,3,kg\nd,4,kg\n")
    run = sw.Graph("g", sw.connectors.CSV("read", tmp_path / "a.csv") >> sw.Collect("rows")).run_to_end()
    assert [row["tag"] for row in run["rows"].items] == [*"abcd"]
