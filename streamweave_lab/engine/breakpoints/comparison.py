"""Comparison: the condition of a breakpoint as data, which is all that HTTP and the console's page can send."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from datetime import date
from decimal import Decimal
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from streamweave_lab.graph.fields.expressions import Expression, col
from streamweave_lab.helpers.showing import show

When = Expression | Callable[[Any], object] | Mapping[str, Any]
"""The condition of a breakpoint. A mapping has the members of a Comparison."""

_WITHOUT_VALUE = ("is_null", "is_not_null")


class Comparison(BaseModel):
    """A condition on one field. It sees an item as it is shown: after `redact`, and with secrets masked."""

    model_config = ConfigDict(extra="forbid", strict=True, allow_inf_nan=False)

    field: str = Field(
        min_length=1, max_length=200, description='Such as "price" or "user.city"; "value" for an item without fields.'
    )
    op: Literal["==", "!=", "<", "<=", ">", ">=", "contains", "is_null", "is_not_null"]
    value: bool | int | float | Annotated[str, Field(max_length=1000)] | None = Field(
        None, description="Give a time as ISO text. `is_null` and `is_not_null` take no value."
    )

    @model_validator(mode="after")
    def _check_value(self) -> Self:
        if (self.value is None) != (self.op in _WITHOUT_VALUE):
            raise ValueError("is_null and is_not_null take no value, and every other comparison needs one")
        return self

    def __str__(self) -> str:
        return f"{self.field} {self.op.replace('_', ' ')}" + ("" if self.value is None else f" {self.value!r}")

    def expression(self) -> Expression:
        """Return the same condition for a row that has the whole name of the field as a key."""
        field = col(self.field)
        if self.op in _WITHOUT_VALUE:
            return field.is_null() if self.op == "is_null" else field.is_not_null()
        if self.op == "contains":
            return field.cast(str).str.contains(str(self.value), literal=True)
        return Expression(self.op, field, Expression("value", self.value))


def as_data(when: object) -> dict[str, Any]:
    """Return a condition as the members of a Comparison. Raises: ValueError if it cannot be one."""
    try:
        return Comparison.model_validate(_members(when)).model_dump()
    except ValidationError:
        raise ValueError(
            f"the condition {show(when, 200)} cannot be sent as data; compare one field with a number, text or time, "
            'as in sw.col("price") < 0, or use is_null(), is_not_null() or str.contains(…, literal=True)'
        ) from None


def _members(when: object) -> object:
    match when:
        case Expression(symbol="~", operands=[Expression(symbol="is_null", operands=[field])]):
            return {"field": field._dotted_name, "op": "is_not_null"}
        case Expression(symbol="is_null", operands=[field]):
            return {"field": field._dotted_name, "op": "is_null"}
        case Expression(symbol="str.contains", operands=[field, part, True]):
            return {"field": field._dotted_name, "op": "contains", "value": part}
        case Expression(symbol=op, operands=[field, Expression(symbol="value", operands=[value])]):
            # Text takes the type of the field that it is compared with.
            return {
                "field": field._dotted_name,
                "op": op,
                "value": str(value) if isinstance(value, date | Decimal) else value,
            }
    return when
