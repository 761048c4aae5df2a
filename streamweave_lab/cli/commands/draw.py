"""The command `streamweave-lab draw`: show a graph's nodes and edges as text, Mermaid or SVG, without running it."""

from __future__ import annotations

from collections.abc import Callable
from operator import methodcaller
from pathlib import Path

import click

from streamweave_lab.cli.options import SPEC, config_options, graph_argument
from streamweave_lab.cli.output import say
from streamweave_lab.graph.graph import Graph

DRAW_BY_FORM: dict[str, Callable[[Graph], str]] = {
    "text": str,
    "mermaid": methodcaller("mermaid"),
    "svg": methodcaller("svg"),
}
FORM_BY_SUFFIX = {".svg": "svg", ".mmd": "mermaid", ".mermaid": "mermaid", ".txt": "text"}


@click.command(help=f"""Draw a graph to stdout, or to a file. {SPEC}""")
@graph_argument
@config_options
@click.option("--as", "form", type=click.Choice(list(DRAW_BY_FORM)), help="Default: as the file's name ends, or text.")
@click.option(
    "-o", "--output", type=click.Path(path_type=Path), metavar="FILE", help="Write to this file: .svg, .mmd or .txt."
)
def draw(spec: str, file: Path | None, config_class: str | None, form: str | None, output: Path | None) -> None:
    """Draw a graph."""  # `--help` shows the `help=` above instead
    from streamweave_lab.cli.load_graph import load
    from streamweave_lab.config.sources import parse_file

    if form is None and output is not None and output.suffix and output.suffix.lower() not in FORM_BY_SUFFIX:
        raise click.UsageError(
            f"-o {output}: {output.suffix} is not a known format; use .svg, .mmd or .txt, or say --as"
        )
    target = load(spec, config_class)  # a Graph, or a function that builds one, perhaps from a configuration
    config_type = target.config_class(config_class) if target.takes_config else None
    if config_type is None and file is not None:
        parse_file(file)  # this graph needs no configuration, but the user should learn if the file is wrong
    graph = target.graph(config_type.load(file) if config_type else None)
    if form is None:
        suffix = output.suffix.lower() if output else ""
        form = FORM_BY_SUFFIX.get(suffix, "text")
    drawing = DRAW_BY_FORM[form](graph)
    if output is None:
        say(drawing)
    else:
        output.write_text(drawing.rstrip("\n") + "\n", encoding="utf-8")
