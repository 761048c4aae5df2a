"""Every known cause of trouble, planted in ordinary services. Alerts and the diagnosis are judged by these trials.

The services (`services.py`) run in a process (`process.py`, `hosts.py`) in virtual time, with connectors (`systems.py`)
to a world in memory (`world.py`). A cause (`causes.py`) changes only that world, or acts on the process. A trial
(`trials.py`) keeps each scrape. promtool says what fires (`evaluator.py`), and `expected.py` what should.

    python -m tests.troubles           # which alerts each cause fires
    python -m tests.troubles silent    # only the causes with this word
"""
