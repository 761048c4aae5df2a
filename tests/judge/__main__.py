"""`python -m tests.judge`. The work is in `command.py`, because the processes of `--jobs` cannot import this file."""

import gc
import sys

from tests.judge.command import main

gc.freeze()  # else the collector visits the modules of pandas and Polars again and again
sys.exit(main())
