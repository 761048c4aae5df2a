"""Take the pictures that are named, or all."""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.browser.lab import Lab, a_browser
from tests.manual.pictures import of_consoles, of_examples, of_recovery

SCENES = of_examples.SCENES | of_consoles.SCENES | of_recovery.SCENES
"""By the names of their pictures."""
NAMES = {name for names in SCENES for name in names}


def main(wanted):
    if unknown := wanted - NAMES:
        sys.exit(f"there is no picture {min(unknown)!r}; choose from {', '.join(sorted(NAMES))}")
    with TemporaryDirectory() as folder, a_browser() as browser, Lab(Path(folder), Path(folder), browser) as lab:
        for names, scene in SCENES.items():
            if wanted.intersection(names):
                sys.stderr.write(f"{', '.join(names)}\n")
                scene(lab)


if __name__ == "__main__":
    main(set(sys.argv[1:]) or NAMES)
