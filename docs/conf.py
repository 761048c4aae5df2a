"""Settings of the documentation site. `sphinx-build -c docs . build/site` writes it, from the repository's top folder.

The site is made of the same files that GitHub shows, in the same places, so that links between them work in both.
Our own extensions are in `site/`.
"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent / "site"))

project = html_title = "streamweave_lab"
root_doc = "README"
include_patterns = [
    *("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"),
    *("streamweave_lab/README.md", "tests/README.md", "tests/**/README.md"),
    *("docs/**.md", "notebooks/glossary.md", "notebooks/*/*.ipynb"),
]
exclude_patterns = [".*", "**/.*", "artifacts", "binder", "build", "dist", "frontend"]
extensions = [
    *("myst_nb", "sphinx.ext.autodoc", "sphinx_click"),
    *("sidebar", "page_links", "redirects", "output_blocks"),
    *("python_names", "signatures", "docstrings", "code_links", "command_help"),
    *("http_routes", "codes", "metrics_table"),
]

nb_execution_mode = "off"  # the notebooks are saved with their outputs, which nbval checks
suppress_warnings = ["mystnb.unknown_mime_type"]  # a graph is saved as Mermaid text too; the site shows its picture
myst_enable_extensions = ["html_image"]
myst_heading_anchors = 4  # anchors as on GitHub
default_role = "literal"  # for backticks in the help of commands

autodoc_inherit_docstrings = False
autodoc_member_order = "bysource"
autodoc_preserve_defaults = True  # without it, the default `os.environ` would put all variables into the site
autodoc_typehints_format = "short"
autodoc_use_type_comments = False
python_display_short_literal_types = True
python_use_unqualified_type_names = True
maximum_signature_line_length = 88
toc_object_entries_show_parents = "hide"
smartquotes = False

html_theme = "furo"
templates_path = ["site/templates"]
html_static_path = ["site/static"]
html_search_scorer = str(Path(__file__).parent / "site/search_scorer.js")
html_js_files = ["sidebar.js"]
pygments_dark_style = "github-dark"
html_css_files = ["site.css"]
html_show_copyright = html_show_sphinx = html_copy_source = html_use_index = False
