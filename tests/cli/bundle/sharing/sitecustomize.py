"""The `bundle` commands of the tests share their wheels, and the list of which package has which module.

These take half of the command's time. The first command computes them as always, and leaves them in a folder.
"""

import os
import pickle
from pathlib import Path

from streamweave_lab.cli.bundle import requirements

FOLDER = Path(os.environ["SHARED_BY_BUNDLES"])


def shared(function):
    def call(*packages):
        file = FOLDER / "-".join([function.__name__, *(each.name for each in packages)])
        if not file.exists():
            file.write_bytes(pickle.dumps(function(*packages)))
        return pickle.loads(file.read_bytes())

    return call


requirements.wheel_of = shared(requirements.wheel_of)
requirements.packages_distributions = shared(requirements.packages_distributions)
