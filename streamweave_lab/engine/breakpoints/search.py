"""Search: find the first item of a batch that meets the condition of a breakpoint.

An expression or a function comes from the run's own process, and sees the items as they are. A `Comparison` may come
from outside. It sees only what is shown of them, or a series of breakpoints would reveal the hidden values.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import date, time, timedelta
from enum import Enum
from inspect import iscoroutinefunction
from numbers import Number
from typing import TYPE_CHECKING, Any
from uuid import UUID

from streamweave_lab.engine.breakpoints.comparison import Comparison, When, as_data
from streamweave_lab.engine.questions.data.flat_rows import LONG_NUMBER, is_record, members_of
from streamweave_lab.errors import user_failure
from streamweave_lab.graph.batch import ErrorText, Failure
from streamweave_lab.graph.changes.row_change import RowChange
from streamweave_lab.graph.fields.expressions import Expression
from streamweave_lab.graph.fields.fields import names_in, nearest_names, similar_names
from streamweave_lab.graph.fields.on_rows import condition_of
from streamweave_lab.graph.items.redaction import redact_item, show_item
from streamweave_lab.graph.on_columns import InColumns, NeedsRows
from streamweave_lab.graph.values.kinds import number_in
from streamweave_lab.graph.values.missing import is_missing
from streamweave_lab.graph.values.node_warnings import CURRENT_RUN
from streamweave_lab.helpers.masking.undeclared_secrets import may_be_secret
from streamweave_lab.helpers.showing import cut_to, show, show_text

if TYPE_CHECKING:
    from streamweave_lab.engine.execution import Execution


_PLAIN = (str, Number, date, time, timedelta, type(None))
"""Values without fields, of which a text shows everything."""
_LONGEST_ITEM = 1000
_MANY_ITEMS = 1000
"""So many items without a field suggest that later ones will not have it either."""


def _reading_numerals(part: Any) -> Any:
    """Return an expression whose fields are read as numbers beside a number.

    A source of texts, such as a CSV file, converts only the columns that the graph's own nodes need.
    """
    match part:
        case Expression(
            operands=[Expression(symbol="field") as text, Expression(operands=[int() | float()]) as number]
        ):
            field = Expression("field", *text.operands)
            field._meaning = lambda cell: (cell or None) if (value := number_in(cell)) is None else value
            return Expression(part.symbol, field, number)
        case Expression():
            return Expression(part.symbol, *map(_reading_numerals, part.operands))
    return part


def _empty_as_missing(part: Any) -> Any:
    """Return an expression whose `is_null` also finds an empty cell, as that of a Filter does."""
    match part:
        case Expression(symbol="is_null", operands=[Expression(symbol="field") as field]):
            return part | (field.cast(str) == "")
        case Expression():
            return Expression(part.symbol, *map(_empty_as_missing, part.operands))
    return part


def _fields_of(item: Any) -> dict[str, Any]:
    """Return the fields of an item under the names that the tab Data gives them."""
    return {str(key): value for key, value in members_of(item)} if is_record(item) else {"value": item}


class Search:
    """A condition at one port. An item for which it raises does not meet it, and the first problem is a warning.

    While it works, it stands in for the run and its `NodeWarnings`, so that no node is blamed for the condition.
    """

    def __init__(self, run: Execution, when: When | None, port: str) -> None:
        self.graph, self._events, self._texts = run.graph, run.events, run.events.texts
        self._port = port
        self._has_cells = bool(run.core.field_uses)
        """Whether a source gives texts, as a CSV file does."""
        self._redacts = run.graph.redact is not show_item
        self._warning: str | None = None
        self._absent: dict[str, tuple[Callable[[], bool], list[str]]] = {}
        """By field that an item lacked: whether another has had it, and the fields of that item."""
        self._searched = 0
        self._has_found_field = False
        self._on_columns: Expression | None = None
        """Picks the rows of a batch of columns that are worth testing."""
        self._test: Callable[[Any], object]
        if isinstance(when, Mapping):
            text = self._use_comparison(Comparison(**as_data(dict(when))))
        elif isinstance(when, Expression):
            text = self._use_expression(when)
        elif callable(when) and not iscoroutinefunction(when):
            self._test, text = when, f"{getattr(when, '__name__', type(when).__name__)}(item)"
        else:
            raise TypeError(
                f'pause: when= needs a condition such as sw.col("price") < 0, or a function of an item that is not '
                f"async; it got {show(when, 80)}"
            )
        self.text = cut_to(run.secrets.hide(text), 300)

    def _compile(self, when: Expression) -> Callable[[Any], object]:
        """Use an expression on columns, and return its function for rows."""
        self._on_columns = _empty_as_missing(when) if self._has_cells else when
        for_rows = _reading_numerals(self._on_columns)
        graph = self.graph._whole or self.graph
        receivers = (edge.target.node.name for edge in graph.edges if str(edge.source) == self._port)
        if with_clocks := graph._clock_binders.get(next(receivers, "")):  # the zone of the source
            self._on_columns, for_rows = with_clocks(self._on_columns), with_clocks(for_rows)
        return condition_of(for_rows)

    def _use_expression(self, when: Expression) -> str:
        test = self._compile(when)
        self._test = lambda item: test(item if type(item) is dict else self._with_fields(item))
        # A hit would tell every viewer that the item has the constant.
        return f"a condition on {', '.join(when.fields)}" if self._redacts else repr(when)

    def _with_fields(self, item: Any) -> Any:
        """Give plain values, changes and refused items the fields that the console shows for them."""
        return _fields_of(item) if isinstance(item, (Failure, RowChange, *_PLAIN)) else item

    def _use_comparison(self, when: Comparison) -> str:
        test, field = self._compile(when.expression()), when.field
        self._test = lambda item: test({field: self._shown_field(self._redacted(item), field)})
        self._may_hide_numbers = self._texts.secrets.any or may_be_secret(field)
        probes_text = when.op == "contains" or (isinstance(when.value, str) and when.op != "==")
        if self._redacts or self._may_hide_numbers or probes_text:  # columns have the real values
            self._on_columns = None
        return str(when)

    def first_in(self, items: Any) -> int | None:
        """Return the index of the first item that meets the condition. A batch of columns stays as it is."""
        outer_run, CURRENT_RUN.run = CURRENT_RUN.run, self
        test = self._test
        try:
            picked = self._picked_from_columns(items)
            for index, item in picked or enumerate(items):
                try:
                    if test(item):
                        return index
                except user_failure() as error:
                    if self._warning is None and picked is None:  # else it would tell what is behind a mask
                        self.warn("", f"items for which the condition fails do not stop: {self._texts.error(error)}")
        finally:
            CURRENT_RUN.run = outer_run
        self._searched += len(items)
        if self._warning is None and (absent := self._never_found()):
            self.tell_problem(is_sure=self._searched >= _MANY_ITEMS or bool(similar_names(*absent)))
        return None

    def _picked_from_columns(self, items: Any) -> Iterator[tuple[int, Any]] | None:
        if self._on_columns is not None and issubclass(type(items), InColumns) and items.block.has_dicts:
            from streamweave_lab.columns.evaluation import rows_where  # it imports NumPy

            with suppress(NeedsRows, Exception):  # the rows show what is wrong
                return ((index, items[index]) for index in rows_where(self._on_columns, items).tolist())
        return None

    # --- An item as it is shown ---

    def shown(self, item: Any) -> str:
        """Return the text of an item for the Status."""
        return self._texts.item(self._port, item, _LONGEST_ITEM)

    def _redacted(self, item: Any) -> Any:
        if not self._redacts:
            return item
        shown = redact_item(self._texts.redact, self._port, item)
        return shown if self._texts.may_split(shown) or isinstance(shown, _PLAIN) else show_text(shown)

    def _shown_field(self, item: Any, path: str) -> Any:
        """Return the field with a name such as "user.city". Attributes that a table leaves out do not exist here."""
        fields = item if type(item) is dict else _fields_of(item)
        if path in fields:
            self._has_found_field = True
            return self._masked(path, fields[path])
        outer, _, inner = path.partition(".")
        if outer not in fields:
            self.excuses(outer, fields, lambda: self._has_found_field)
        elif is_record(fields[outer]):
            return self._shown_field(fields[outer], inner)
        elif fields[outer] is not None:
            self.excuses(path, fields, lambda: self._has_found_field)
        return None

    def _masked(self, name: str, value: Any) -> Any:
        """Return a plain value that has no secret as it is, and anything else as the text that is shown."""
        is_short_number = type(value) in (int, float) and abs(value) < LONG_NUMBER
        if (is_short_number and not self._may_hide_numbers) or is_missing(value):
            return value
        if isinstance(value, BaseException):
            return self._texts.error(value)
        if isinstance(value, ErrorText):
            value = str(value)
        if isinstance(value, Enum | UUID):
            value = getattr(value, "value", str(value))
        if not isinstance(value, _PLAIN) or (isinstance(value, str) and type(value) is not str):
            value = "…" if self._redacts else self._texts.item(self._port, value, _LONGEST_ITEM)
        text = f"{name}: {value}"  # only its name tells that a field such as "Authorization" is a secret
        hidden = self._texts.secrets.hide(text)
        return value if hidden == text else hidden.removeprefix(f"{name}: ")

    # --- Problems ---

    @property
    def problem(self) -> str | None:
        """Why the condition may miss items. From any thread."""
        if (absent := self._never_found()) is None:
            return self._warning or None
        return self._texts.secrets.hide(f"no item so far has the field {show(absent[0], 80)}; {nearest_names(*absent)}")

    def _never_found(self) -> tuple[str, list[str]] | None:
        return next(
            ((name, known) for name, (was_found, known) in self._absent.copy().items() if not was_found()), None
        )

    def tell_problem(self, *, is_sure: bool = True) -> None:
        """Warn of a field that no item has had."""
        if is_sure and self._warning is None and (problem := self.problem):
            self.warn("", problem)
            self._warning = ""  # the problem is over if an item has the field after all

    def _current_node_warnings(self) -> Search:
        return self

    def warn(self, event: str, sentence: str) -> None:
        """Report the first problem."""
        if self._warning is None:
            self._warning = self._texts.secrets.hide(sentence)
            message = f"the breakpoint at {self._port}: {sentence}"
            self._events.add("data.breakpoint_problem", message, level="warning", port=self._port)

    def warn_of_zone(self, text: str) -> None:
        """Do nothing: a condition changes no result."""

    def warn_of_tie(self) -> None:
        """Do nothing: a condition ranks no items."""

    def excuses(self, name: str, row: Any, was_found: Callable[[], bool], *, is_nested: bool = False) -> bool:
        """Note a field that a row lacks. It counts as a missing value."""
        if name not in self._absent:
            self._absent[name] = was_found, [*map(self._texts.secrets.hide, names_in(row))]
        return True
