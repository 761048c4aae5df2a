"""The commands `streamweave-lab course ...`, for teachers. Their work is done in `cli/course/`."""

from __future__ import annotations

import re
from pathlib import Path
from urllib.parse import quote

import click

from streamweave_lab.cli.course.handout import write_handout
from streamweave_lab.cli.output import say
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.showing import how_many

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


@course.command()
@click.argument("folder", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option(
    "--to",
    "table",
    default="marks.csv",
    show_default=True,
    type=click.Path(dir_okay=False, path_type=Path),
    help="The CSV file to write. It must not exist yet.",
)
@click.option(
    "--timeout", default=300, show_default=True, type=click.IntRange(1), help="The seconds that a notebook may take."
)
@click.option("--jobs", default=1, show_default=True, type=click.IntRange(1), help="How many notebooks run at once.")
def check(folder: Path, table: Path, timeout: int, jobs: int) -> None:
    """Run handed-in notebooks, and list who solved what.

    This runs the students' code with your rights. It is not a sandbox: that code can read, change and send your files,
    and can fake its marks. Use a container or a spare account.

    FOLDER has a folder for each student, or notebooks with any names. Each notebook runs from top to bottom in an
    empty scratch folder, without lines that install packages. The course's own checks decide, so use the version that
    wrote the handout. A cell is interrupted after half of --timeout. Exercises that were solved before a timeout or a
    crash still count.
    """
    with needing("course check", "lab"):
        from streamweave_lab.cli.course.marking import mark_folder

    mark_folder(folder, table, seconds=timeout, jobs=jobs)


@course.command()
@click.option(
    "--to", "folder", required=True, type=click.Path(file_okay=False, path_type=Path), help="The folder to write."
)
@click.option("--answers", is_flag=True, help="Keep the answers to the exercises.")
@click.option(
    "--lessons",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Publish all files in this folder instead, such as a handout that you have edited.",
)
def site(folder: Path, answers: bool, lessons: Path | None) -> None:
    """Build a web site that runs the lessons in the browser.

    Any web server can serve it, and students install nothing. The build downloads JupyterLite and Pyodide with pip and
    npm. An earlier site in the folder is replaced, unless you have added or edited files inside it.
    """
    from streamweave_lab.cli.course.site import build_site

    if lessons is not None and folder.resolve().is_relative_to(lessons.resolve()):
        raise click.UsageError(f"the site would publish itself; give --to a folder outside {lessons}")
    build_site(folder, answers=answers, lessons=lessons)
    say(f'{folder} has the site. To try it, run: python -m http.server --bind 127.0.0.1 --directory "{folder}"')
    first = min(folder.glob("files/*.ipynb"), default=None)
    say("Then open http://127.0.0.1:8000/lab/index.html" + (f"?path={quote(first.name)}" if first else ""))
