"""The source that reads a saved table, and the SQL that gives DuckDB the table as it was drawn."""

from __future__ import annotations

from tests.judge.questions.question import Input, Question, quoted
from tests.judge.saving import Format
from tests.judge.tables import Table

_TIMES = ("date", "local", "zoned")


def begin(question: Question, table: Table, saved: Format, *, has_times: bool = True, **options: object) -> None:
    """Let a question begin with the rows of a table. `options` replace those of the source; None leaves one out."""
    question.has_times = has_times
    question.path.append(add_source(question, table, saved, **options))
    question.last, question.columns = f"{table.name}_rows", kinds_of(table, saved)
    question.unique, question.is_in_order, question.is_sorted = "id", saved.keeps_order, not table.lag


def kinds_of(table: Table, saved: Format) -> dict[str, str]:
    """Return the columns that a question may use. JSON has no type for times, so those serve only as event times."""
    left_out = _TIMES if saved.source == "JSONLines" else ()
    kinds = {name: column.kind for name, column in table.columns.items() if column.kind not in left_out}
    if saved.source == "XLSX":  # a workbook cannot tell 7.0 from 7
        return {name: "float or int" if kind == "float" else kind for name, kind in kinds.items()}
    return kinds


def add_source(question: Question, table: Table, saved: Format, **options: object) -> str:
    """Make the source of a table, and return its name."""
    usual: dict[str, object] = {}
    if question.has_times:
        has_no_zone = table.columns[table.time].kind in ("local", "date")
        usual["time"] = repr(table.time)
        usual["zone"] = repr(question.setting.zone) if has_no_zone else None
        usual["lag"] = table.lag or None
    if saved.source == "CSV":
        decimals = [f"{name!r}: Decimal" for name, column in table.columns.items() if column.kind == "decimal"]
        usual["types"] = f"{{{', '.join(decimals)}}}" if decimals or not question.has_times else None
    written = "".join(f", {name}={value}" for name, value in (usual | options).items() if value is not None)
    module = "sw" if saved.source == "Replay" else "sw.connectors"
    question.lines.append(f'{table.name} = {module}.{saved.source}("{table.name}", saved_{table.name}{written})')
    add_table(question, table, saved)
    return table.name


def add_table(question: Question, table: Table, saved: Format) -> None:
    """Make the query `<name>_rows`. DuckDB has the table under its name, with the column `_n`."""
    question.inputs.append(Input(table, saved))
    columns = [_widened(name, column.kind) for name, column in table.columns.items()]
    instant = _microseconds(quoted(table.time), table.columns[table.time].kind, question.setting.zone)
    question.queries[f"{table.name}_rows"] = f"SELECT {', '.join(columns)}, {instant} AS _t, _n FROM {table.name}"


def _widened(name: str, kind: str) -> str:
    if kind in ("float", "float32"):  # on purpose: NaN is missing
        return f"if(isnan({quoted(name)}), NULL, {quoted(name)}) AS {quoted(name)}"
    if kind == "int":  # on purpose: whole numbers do not overflow
        return f"{quoted(name)}::BIGINT AS {quoted(name)}"
    if kind in ("local", "zoned"):  # DuckDB has fewer functions for other units than microseconds
        return f"{quoted(name)}::{'TIMESTAMP' if kind == 'local' else 'TIMESTAMPTZ'} AS {quoted(name)}"
    return quoted(name)


def _microseconds(column: str, kind: str, zone: str) -> str:
    if kind == "zoned":
        return f"epoch_us({column}::TIMESTAMPTZ)"
    if kind in _TIMES:
        return f"epoch_us(timezone('{zone}', {column}::TIMESTAMP))"
    return f"round({column} * 1000000)::BIGINT"
