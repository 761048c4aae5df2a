"""The click options and option types that several subcommands share.

The names that end in `_option`, `_options` or `_argument` are decorators for a click command. Commands that act on
a run in another process take `process_options`, and pass their values to `remote_run` or `get_json` to reach it over
HTTP.

Imports inside functions keep the start of a command, and its `--help`, quick.
"""

from __future__ import annotations

import getpass
from collections.abc import Callable, Container, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click
from click.core import ParameterSource

from streamweave_lab.errors import StateError
from streamweave_lab.helpers.durations import parse_duration

if TYPE_CHECKING:
    from streamweave_lab.http.client.remote_run import RemoteRun

F = TypeVar("F", bound=Callable[..., Any])

SPEC = "GRAPH is module:name, file.py:name or notebook.ipynb:name, where name is a Graph or a function returning one."
"""The sentence of a help text that explains the argument GRAPH."""


class Seconds(click.FloatRange):
    """The type of an option that is a number of seconds, or a duration such as 5min."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the seconds."""
        return super().convert(_to_seconds(value, param, ctx), param, ctx)


class WholeSeconds(click.IntRange):
    """The type of an option that is a whole number of seconds, or a duration such as 5min."""

    name = "whole number of seconds"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the seconds."""
        return super().convert(_to_seconds(value, param, ctx), param, ctx)


class IdOrName(click.types.StringParamType):
    """The type of an option that is the id of a checkpoint, or the name of a savepoint."""

    name = "id or name"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the id as a number, or the name."""
        from streamweave_lab.state.savepoints import check_stored_name

        if str(value).lstrip("+-").isdecimal():
            return click.IntRange(min=1).convert(value, param, ctx)
        try:
            return check_stored_name(value)
        except StateError as error:
            raise click.BadParameter(str(error), ctx, param) from None


def _to_seconds(value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
    """Return a plain number as it is, and a duration such as "5min" as its seconds.

    The seconds are returned as a string. Where click needs a whole number, it refuses the string "1.5", but would cut
    the float 1.5 down to 1.
    """
    with suppress(ValueError):
        float(value)
        return value
    try:
        return str(parse_duration(value))
    except ValueError as error:
        raise click.BadParameter(f"{value!r} is not a duration; {error}", ctx, param) from None


def assignment(word: str, example: str, given: Container[str]) -> tuple[str, str]:
    """Split NAME=VALUE. Raises: UsageError for any other word, and for a name that was `given` already."""
    name, equals_sign, text = word.partition("=")
    if not name or not equals_sign:
        raise click.UsageError(f"{word!r:.80} is not a name with a value; write it as in {example}, without spaces")
    if name in given:
        raise click.UsageError(f"{name!r:.80} is given twice; give one value")
    return name, text


def stacked(*options: Callable[[Any], Any]) -> Callable[[F], F]:
    """Return one decorator that adds all these options. `--help` shows them in this order."""

    def add(command: F) -> F:
        for option in reversed(options):
            command = option(command)
        return command

    return add


graph_argument = click.argument("spec", metavar="GRAPH")
"""Adds the argument GRAPH, which the command gets as `spec`."""


config_options = stacked(
    click.option(
        "--config", "file", type=click.Path(path_type=Path), metavar="FILE", help="TOML or JSON file with the settings."
    ),
    click.option(
        "--config-class", metavar="NAME", help="The Config class; default: the one that the graph's nodes ask for."
    ),
)
"""Adds --config, which the command gets as `file`, and --config-class."""


def address_option(help_text: str) -> Callable[[F], F]:
    """Add --serve, as a host and a port."""
    return click.option("--serve", callback=_parsed_address, metavar="[HOST:]PORT", help=help_text)


def on_term_option(shown: str | bool = True) -> Callable[[F], F]:
    """Add --on-term. A text in `shown` is what the help names as the default."""
    meaning = "What SIGTERM does: finish all items and close windows, or save them in a checkpoint and resume later."
    return click.option(
        "--on-term", type=click.Choice(["drain", "suspend"]), default="drain", show_default=shown, help=meaning
    )


def chosen_on_term() -> str | None:
    """Return the value of --on-term if it was given, and None if it was left out."""
    context = click.get_current_context()
    is_left_out = context.get_parameter_source("on_term") is ParameterSource.DEFAULT
    return None if is_left_out else str(context.params["on_term"])


json_option = click.option("--json", "as_json", is_flag=True, help="Print JSON, for scripts.")
"""Adds --json, which the command gets as `as_json`."""


verify_option = click.option(
    "--verify",
    type=Seconds(min=0),
    default=None,
    metavar="SECONDS",
    help="Watch the run for this long after a change of its configuration, and roll back if it does worse. "
    "The value given to `run` is the default for all later changes.",
)
"""Adds --verify."""

strict_option = click.option(
    "--strict",
    is_flag=True,
    help="Roll a change back also if a latency or a yield gets much worse. If no time is set, watch for 30 s.",
)
"""Adds --strict."""


why_option = click.option(
    "--why", default="", metavar="TEXT", help="The reason, saved in the run's events and configuration history."
)
"""Adds --why."""


process_options = stacked(
    click.option(
        "--url",
        envvar="STREAMWEAVE_URL",
        metavar="URL",
        help="Where the run is served, such as http://127.0.0.1:8080; default: STREAMWEAVE_URL.",
    ),
    click.option(
        "--token-file",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="File with the run's token; default: STREAMWEAVE_TOKEN_FILE or STREAMWEAVE_TOKEN.",
    ),
    click.option(
        "--ca",
        type=click.Path(path_type=Path),
        metavar="FILE",
        envvar="WEAVE_CA_FILE",  # with the prefix STREAMWEAVE_ it would be read as a setting of the graph
        help="Certificates to trust (PEM); default: WEAVE_CA_FILE.",
    ),
)
"""Adds --url, --token-file and --ca, which name a run in another process."""


change_options = stacked(process_options, why_option, verify_option, strict_option, json_option)
"""Adds the options of a command that changes the configuration of a run in another process."""


def remote_run(url: str | None, token_file: Path | None, ca: Path | None) -> RemoteRun:
    """Return the run that the options of `process_options` name. It is detached when the command ends.

    Raises: UsageError without a valid address; UnreachableError; NotAllowedError.
    """
    from streamweave_lab.http.client.remote_run import attach

    with usage_errors():
        run = attach(_full_url(url), token_file=token_file, verify=ca or True)  # True: the system's certificates
    click.get_current_context().call_on_close(run.detach)
    return run


async def get_json(url: str | None, token_file: Path | None, ca: Path | None, path: str) -> Any:
    """GET `path` from the run that the options name, and return the JSON. Raises: as `remote_run`; RemoteError."""
    from streamweave_lab.errors import RemoteError
    from streamweave_lab.http.client import client
    from streamweave_lab.http.client.client import RefusedRequest
    from streamweave_lab.http.client.leader import RunClient

    with usage_errors():
        address = client.address(_full_url(url))
        token = client.bearer(token=None, token_file=token_file)  # from the file, or else from the environment
        http = RunClient(address, token, client.trusted(ca or True))
    try:
        return await http.get(path)
    except RefusedRequest as refused:
        raise RemoteError(f"{http.url}{path}: {refused}") from None
    finally:
        await http.close()


def _full_url(url: str | None) -> str:
    """Return the value of --url with a scheme. Raises: UsageError if there is no value."""
    if not url:
        raise click.UsageError("say which run: --url http://127.0.0.1:8080, or set STREAMWEAVE_URL")
    return url if "://" in url else f"http://{url}"


@contextmanager
def usage_errors() -> Iterator[None]:
    """Turn a ValueError of the HTTP client into a UsageError that names options instead of Python arguments."""
    try:
        yield
    except ValueError as error:
        raise click.UsageError(str(error).replace("verify=", "--ca ").replace("token=", "--token-file")) from None


def _parsed_address(_: click.Context, param: click.Parameter, value: str | None) -> tuple[str, int] | None:
    """Convert the value of --serve to a host and a port. Click calls this."""
    from streamweave_lab.cli.service.serving import parse_address

    try:
        return None if value is None else parse_address(value)
    except ValueError as error:
        raise click.BadParameter(str(error), param=param) from None


def login_name() -> str:
    """Return the name under which a command's action is recorded."""
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # in a container, a user may have no name
        return "command"
