"""Add to a form the arguments of nodes that can be tuned, such as `concurrency` and `lag`.

They become fields with the names "tune.<node>.<argument>", after the user's own. So one change can have both, and is
read and checked like any other. The values are those of `Status.tunable`, which every kind of run has.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from math import inf

from streamweave_lab.config.form import Form, Setting
from streamweave_lab.config.tuning import MAX_CONCURRENCY, Arguments, section_among
from streamweave_lab.helpers.durations import rate_text

IN_THE_CODE = "code"
"""The source of an argument that is not tuned."""

_UNITS = {"d": 86_400, "h": 3600, "min": 60}

_ARGUMENTS = (
    Setting(
        "concurrency",
        "integer",
        description="How many calls may be under way",
        limits={"ge": 1, "le": MAX_CONCURRENCY},
        unit="at once",
    ),
    Setting("timeout", "duration", description="A call that takes longer fails", optional=True, limits={"gt": 0}),
    Setting("rate", "text", description="The most calls, such as 300/min", optional=True),
    Setting("batch", "integer", description="How many items a call gets at most", limits={"ge": 1}),
    Setting("lag", "duration", description="How long it waits for items that are out of order", limits={"ge": 0}),
    Setting(
        "idle_after",
        "duration",
        description="Silence after which it stops holding event time back",
        optional=True,
        limits={"ge": 0},
    ),
    Setting("speed", "number", description="How fast event time is replayed", limits={"gt": 0}, unit="× real time"),
    Setting("every", "duration", description="The time from one item to the next", limits={"gt": 0}),
    Setting("items", "integer", description="How many items it lets pass", limits={"ge": 1}, unit="in each period"),
    Setting("seconds", "duration", description="The length of a period", limits={"gt": 0}),
    Setting("at_least", "number", description="The share for which each rule must hold", limits={"ge": 0, "le": 1}),
)
_BY_NAME = {each.name: each for each in _ARGUMENTS}


def with_tuning(form: Form, tunable: Mapping[str, Arguments], sources: Mapping[str, str]) -> Form:
    """Return `form` with a field for each argument in `tunable`. `sources` is as in `Status.config`."""
    section = section_among(sources, tunable)
    arguments = {}
    for node, values in tunable.items():
        for argument, value in values.items():
            name = f"{section}.{node}.{argument}"
            arguments[name] = replace(
                _BY_NAME.get(argument, Setting(argument, "number")),  # a newer release may know more arguments
                name=name,
                node=node,
                value=argument_text(argument, value),
                source=sources.get(name, IN_THE_CODE),
            )
    own = [each for each in form.settings if each.name not in arguments]  # a guessed form has the tuned ones
    return replace(form, settings=(*own, *arguments.values()))


def tuned_fields(form: Form) -> list[Setting]:
    """Return the arguments of nodes that do not have their values from the code."""
    return [each for each in form.settings if each.node and each.source != IN_THE_CODE]


def argument_text(argument: str, value: float | None) -> str | None:
    """Return the value of an argument as the form shows and reads it, such as "16", "70s" or "2min"."""
    if value is None or value == inf:  # both mean that there is no limit
        return None
    if argument == "rate":
        return rate_text(value)
    number = f"{value:.9f}".rstrip("0").removesuffix(".")  # a duration cannot be read with an exponent
    if argument not in _BY_NAME or _BY_NAME[argument].kind != "duration":
        return number
    for unit, seconds in _UNITS.items():
        if value >= seconds and value % seconds == 0:
            return f"{int(value // seconds)}{unit}"
    return f"{number}s"
