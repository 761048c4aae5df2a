"""Every known cause of trouble, planted in ordinary services. Alerts and the diagnosis are judged by these trials.

    trial = Case("late items", "shop").run()
    trial.worst.status, trial.worst.metrics

`python -m tests.troubles` prints which alerts each cause fires.
"""
