"""The commands `streamweave-lab deploy`: write files for Kubernetes, systemd or Prometheus into a folder.

Each command loads the user's graph and describes it as a `Deployment`: its name, port, configuration, secrets and time
limits. The code in `ops/deploy/` makes the files from that. The command writes them, prints their paths on stdout, and
prints notes and the next steps on stderr. It applies nothing. Read `common.py` first.

`target` is the argument GRAPH, such as "shop.py:graph". A command names only some of its options as parameters. The
rest arrive in `**options`: `load_deployment` uses up the common ones; the others go to `Kubernetes` or `Systemd`.
"""
