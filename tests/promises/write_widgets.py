"""Writes `stored/VERSION/widgets.json`: the names of `sw.widgets`, described like those in `names.json`.

They are apart from the others because no state refers to them, and releases before 0.5.0 lack them.
Run it with the code of that version, as `write_stored` says: `python -m tests.promises.write_widgets VERSION`.
"""

import sys

from tests.promises.names import PACKAGE, Described, describe, shortened
from tests.promises.stored import STORED, as_text


def describe_widgets() -> Described:
    return describe(with_core=False, places={"sw.widgets": f"{PACKAGE}.widgets"})


if __name__ == "__main__":
    (STORED / sys.argv[1]).mkdir(exist_ok=True)
    (STORED / sys.argv[1] / "widgets.json").write_text(as_text(shortened(describe_widgets())) + "\n")
