"""The commands `streamweave-lab course ...`, for teachers. Their work is done in `cli/course/`."""

from __future__ import annotations

import re
from pathlib import Path

import click

from streamweave_lab.cli.course.handout import write_handout
from streamweave_lab.cli.output import say
from streamweave_lab.showing import how_many

_SITE_URL = re.compile(r"https?://[\w.:\[\]-]+(/[\w.~%+@/-]*)?")
"""Matches an address that can be continued with a path, and that is safe in a shell's quotes and in a Markdown link."""


@click.group()
def course() -> None:
    """Hand out the lessons, and check the students' solutions."""


@course.command()
@click.option(
    "--to", "folder", required=True, type=click.Path(file_okay=False, path_type=Path), help="The folder to write."
)
@click.option("--answers", is_flag=True, help="Keep the answers to the exercises.")
@click.option("--colab", metavar="SITE_URL", help="Write lessons for Colab, which install the package from this site.")
def handout(folder: Path, answers: bool, colab: str | None) -> None:
    """Write the lessons without answers and outputs.

    The glossary and the manual are written beside them. Files that are already in the folder stay as they are.

    For --colab, publish the result of `course site` first, and give its address. The lessons' links lead there too.
    """
    if colab is not None and (not _SITE_URL.fullmatch(colab) or colab.endswith(".html")):
        raise click.BadParameter(
            f"{colab!r} is not the address of a site's top folder; give one like https://example.org/course",
            param_hint="--colab",
        )
    lessons = write_handout(folder, answers=answers, colab=colab)
    say(f"{folder} has {how_many(len(lessons), 'lesson')}. Students begin with {lessons[0].name}.")
