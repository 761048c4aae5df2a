"""The command `streamweave-lab bundle`: write a folder that runs a graph on another machine.

`cli/bundle/` makes the files. The command prints their paths on stdout, and warnings and the next steps on stderr.
"""

from __future__ import annotations

import shlex
from contextlib import chdir
from dataclasses import replace
from pathlib import Path

import click

from streamweave_lab.cli.options import SPEC, config_options, graph_argument
from streamweave_lab.cli.output import say
from streamweave_lab.helpers.extras import MODULES, needing


@click.command(
    help=f"""Write a folder with a graph and all that it needs, for `deploy`.

{SPEC} Leave the name out if there is only one graph.

The folder gets app.py, your own modules, the data that the graph reads, pinned requirements, a configuration file and a
Dockerfile. It gets no secret. A warning names each statement, file and variable that stays behind.

A second call keeps the files that you have edited. If there is new content for such a file, it is written to NAME.new.

Exit codes: 0 written, 78 the graph is wrong or its code has a secret.
"""
)
@graph_argument
@click.option("--to", "folder", type=click.Path(path_type=Path, file_okay=False), required=True, help="The folder.")
@config_options
@click.option(
    "--extra",
    "extras",
    type=click.Choice([*MODULES]),
    metavar="NAME",
    multiple=True,
    help="Also install this extra, such as cluster or tables. With tables, CSV files can run on columns, and an "
    "attached notebook can plot the results. Can be repeated.",
)
@click.option(
    "--include",
    "included",
    type=click.Path(path_type=Path),
    multiple=True,
    help="Also take this file, folder or pattern along, named as the graph names it. Can be repeated.",
)
def bundle(
    spec: str,
    folder: Path,
    file: Path | None,
    config_class: str | None,
    extras: tuple[str, ...],
    included: tuple[Path, ...],
) -> None:
    """Write a bundle."""  # `--help` shows the text above
    with needing("streamweave-lab bundle", "cli"):
        from streamweave_lab.cli.bundle.contents import bundle_of
    from streamweave_lab.cli.bundle.folder import update_folder
    from streamweave_lab.cli.load_graph import Spec, print_warning

    parsed, home = Spec.parse(spec), Path.cwd()
    own_folder = (parsed.path.parent if parsed.path else home).resolve()
    if own_folder.is_relative_to(folder.resolve()):
        raise click.UsageError(f"--to {folder} has the graph's own files; name a new folder")
    if parsed.path and parsed.path.suffix == ".ipynb" and parsed.path.is_file():  # a kernel works next to its notebook
        parsed, home = replace(parsed, place=parsed.path.name), own_folder
    file = file and file.absolute()
    warnings: list[str] = []
    try:
        with chdir(home):
            files, manifest = bundle_of(str(parsed), file, config_class, extras, included, warnings)
        warnings += update_folder(folder, files, manifest)
        say("\n".join(str(folder / name) for name in sorted({name.partition("/")[0] for name in files})))
    finally:  # a statement that was left out may be why the graph fails
        for warning in warnings:
            print_warning(warning)
    quoted = shlex.quote(f"{folder}/")
    say(
        f"try it: (cd {quoted} && {manifest.command})\n"
        f"then:   streamweave-lab deploy systemd {quoted}\n"
        f"or:     streamweave-lab deploy kubernetes {quoted} --image IMAGE",
        err=True,
    )
