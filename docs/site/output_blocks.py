"""The blocks `output` and `text`, in which sentences wrap and the rows of tables do not."""

import re
from collections.abc import Iterator
from typing import Any

from pygments.lexer import Lexer
from pygments.token import Generic, Text
from sphinx.application import Sphinx


class Output(Lexer):
    """Mark the lines that have no columns, for `site.css`."""

    def get_tokens_unprocessed(self, text: str) -> Iterator[tuple[int, Any, str]]:
        """Yield each line as one token."""
        for line in re.finditer(r".*\n", text):
            has_columns = re.search(r"\S  +\S|[│┃─━]", line[0])
            yield line.start(), Text if has_columns else Generic.Output, line[0]


def setup(app: Sphinx) -> dict[str, bool]:
    """Called by Sphinx."""
    app.add_lexer("output", Output)
    app.add_lexer("text", Output)
    return {"parallel_read_safe": True}
