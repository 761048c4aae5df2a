"""Settings of the documentation site. `sphinx-build -c docs . build/site` writes it, from the repository's top folder.

The site is made of the same files that GitHub shows, in the same places, so that links between them work in both.
"""

import re
import shutil
import sys
from pathlib import Path

from sphinx.application import Sphinx

sys.path.insert(0, str(Path(__file__).parent / "reference"))

project = html_title = "streamweave_lab"
root_doc = "README"
include_patterns = [
    *("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"),
    *("docs/**.md", "notebooks/glossary.md", "notebooks/*/*.ipynb"),
]
exclude_patterns = [".*", "artifacts", "binder", "build", "dist", "frontend", "streamweave_lab", "tests"]
extensions = ["myst_nb", "sphinx.ext.autodoc", "sphinx_click", "python_names", "http_routes"]

nb_execution_mode = "off"  # the notebooks are saved with their outputs, which nbval checks
nb_mime_priority_overrides = [("dummy", "text/plain", 0)]  # for the build that only looks for warnings
suppress_warnings = ["mystnb.unknown_mime_type"]  # a graph is saved as Mermaid text too; the site shows its picture
myst_enable_extensions = ["html_image"]
myst_heading_anchors = 4  # anchors as on GitHub

autodoc_inherit_docstrings = False
autodoc_member_order = "bysource"
autodoc_preserve_defaults = True
autodoc_typehints_format = "short"
autodoc_use_type_comments = False
python_use_unqualified_type_names = True
maximum_signature_line_length = 100
toc_object_entries_show_parents = "hide"
smartquotes = False

html_theme = "furo"
html_static_path = ["reference/site.css"]
html_css_files = ["site.css"]
html_show_copyright = html_show_sphinx = html_copy_source = False


def add_contents(_: Sphinx, page: str, source: list[str]) -> None:
    """Make the lists of pages and notebooks the site's table of contents."""
    if page in (root_doc, "docs/reference/index"):
        pages = re.findall(r"\]\(([\w/-]+)\.md\)", source[0].rpartition("## Documentation")[2])
    elif page in ("docs/learn/course", "docs/operate/runbooks"):
        pages = re.findall(r"\]\(([\w/.]+)\.ipynb\)", source[0])
    else:
        return
    source[0] += "\n".join(["\n```{toctree}", ":hidden:", *dict.fromkeys(pages), "```\n"])


def add_index(app: Sphinx, error: Exception | None) -> None:
    """Let the site open at the README."""
    if error is None and app.builder.format == "html":
        shutil.copy(app.outdir / f"{root_doc}.html", app.outdir / "index.html")


def setup(app: Sphinx) -> None:
    """Called by Sphinx."""
    app.connect("source-read", add_contents)
    app.connect("build-finished", add_index)
