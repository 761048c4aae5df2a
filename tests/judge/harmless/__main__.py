"""`python -m tests.judge.harmless`."""

import gc
import sys

from tests.judge.harmless.command import main

gc.freeze()  # else the collector visits the modules of pandas and Polars again and again
sys.exit(main())
