"""Word the changes that would cure a run's diagnoses as command lines, ready to be copied."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import click
from click.core import ParameterSource

from streamweave_lab.helpers.showing import printable_line
from streamweave_lab.status.advice import Advice
from streamweave_lab.status.advice.offer import command_line

_FLAG_BY_PARAMETER = {"url": "--url", "token_file": "--token-file", "ca": "--ca"}


def offer_lines(offers: Iterable[Advice], *, are_described: bool = False) -> Iterator[str]:
    """Yield for each offer its sentence, unless the offers `are_described` already, and the command that takes it.

    That command reaches the run with the same options as the one that is being carried out.
    """
    for offer in offers:
        if not are_described:
            yield printable_line(f"Advice: {offer.sentence}")
        yield printable_line(f"Make the change with: {command_line(offer, *_options_of_run())}")


def _options_of_run() -> Iterator[str]:
    """Yield the options that name the run, as far as they were typed. The environment serves the next command too."""
    context = click.get_current_context()
    for parameter, flag in _FLAG_BY_PARAMETER.items():
        if context.get_parameter_source(parameter) is ParameterSource.COMMANDLINE:
            yield from (flag, str(context.params[parameter]))
