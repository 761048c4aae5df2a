"""Faults of a service on a Dask cluster, whose graph runs as shards (copies for a part of the keys) on workers.

Each public function starts a fire drill (a throwaway service), breaks it, and waits until the effect shows. It returns
the drill with the parameters that the runbook notebook needs for the repair. `start_drill` finds the function by its
name, and prints its docstring as the story for the person who practises.

A ClusterDrill has two workers by default. `drill.end` kills programs. `drill.command` only returns a shell command, and
`drill.do` runs one. `alert`, `event` and `exit_code` wait for an alert of Prometheus, an event of the run, and the end
of a program. `outlasts_drill` says that an alert goes on firing for minutes after the repair.
"""

from __future__ import annotations

from streamweave_lab.runbooks import orders
from streamweave_lab.runbooks.cluster_drill import ClusterDrill
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.shards import KeepsCommitting
from streamweave_lab.runbooks.waiting import wait_until


async def a_shard_is_missing() -> FireDrill:
    """The only worker is killed, so nobody can take its shards over."""
    drill = await ClusterDrill(workers=1).start()
    await drill.end("worker-1")
    await drill.alert("StreamweaveShardMissing")
    return drill.with_parameters(add_worker_command=drill.command("start", "worker-1"))


async def the_quorum_is_lost() -> FireDrill:
    """Both workers are killed at once, as if they had shared a machine. A spare worker can be started."""
    drill = await ClusterDrill().start()
    drill.define_worker("spare")
    await drill.end(*drill.workers)
    await drill.alert("StreamweaveQuorumLost")
    return drill.with_parameters(add_worker_command=drill.command("start", "spare"))


async def the_scheduler_has_died() -> FireDrill:
    """The scheduler is killed. Its worker then ends by itself."""
    drill = await ClusterDrill(workers=1).start()
    await drill.end("scheduler")
    await drill.exit_code("worker-1")
    await drill.event("scheduler.lost")
    await drill.alert("StreamweaveQuorumLost")
    return drill.with_parameters(
        start_scheduler_command=drill.command("start", "scheduler"),
        start_workers_command=drill.command("start", "worker-1"),
    )


async def a_worker_hangs() -> FireDrill:
    """One of two workers locks the SQLite store, as it does for a commit, and freezes with SIGSTOP."""
    drill = await ClusterDrill().start()
    await drill.freeze_a_worker()
    await drill.alert("StreamweaveShardMissing")
    # The runbook fills in the process id of the worker that hangs.
    return drill.with_parameters(kill_command="kill -KILL {pid}")


async def a_shard_crashes_in_a_loop() -> FireDrill:
    """While a damaged file exists, the orders of one customer kill their worker with SIGKILL.

    This stands in for a library that crashes on the file. Dead workers are started again, as on Kubernetes.
    """
    drill = await ClusterDrill().start()
    drill.keep_up(*drill.workers)
    repair_command = drill.crash_a_shard()
    await drill.event("shard.waiting")
    await drill.alert("StreamweaveWorkerLost", outlasts_drill=True)
    return drill.with_parameters(
        watch_seconds=10, repair_command=repair_command, log_command=drill.in_folder("grep -v INFO worker-*.log | tail")
    )


async def a_host_or_link_has_failed() -> FireDrill:
    """The coordinator is killed, as if its host had failed. Its standby takes over, and the run has no standby left."""
    drill = await ClusterDrill(workers=1).start_with_standby()
    await drill.end("service")
    await drill.event("coordinator.took_over")
    await drill.alert("StreamweavePartBroken")
    await drill.incident.until("all shards commit", KeepsCommitting())
    return drill.with_parameters(start_standby_command=drill.command("start"))


async def add_a_worker() -> FireDrill:
    """One of two workers is gone for good, and the other one runs all shards."""
    drill = await ClusterDrill().start()
    drill.define_worker("worker-3")
    await drill.end("worker-2")
    await drill.alert("StreamweaveWorkerLost", outlasts_drill=True)
    # `KeepsCommitting` holds once each shard saves checkpoints again.
    await drill.incident.until("the other worker runs all shards", KeepsCommitting())
    return drill.with_parameters(wanted_workers=2, add_worker_command=drill.command("start", "worker-3"))


async def a_worker_has_died() -> FireDrill:
    """SIGKILL ends one of two workers, as Linux does when memory runs out. Nobody replaces it."""
    drill = await ClusterDrill().start()
    await drill.end("worker-1")
    await drill.alert("StreamweaveWorkerLost", outlasts_drill=True)
    return drill.with_parameters(
        wanted_workers=2,
        add_worker_command=drill.command("start", "worker-1"),
        log_command=drill.command("log", "worker-1"),
    )


async def shards_have_different_configurations() -> FireDrill:
    """On one shard, the node `invoice` waits for a jammed printer, for which a file stands in.

    Then somebody reloads the configuration. The change waits behind the items of that node.
    """
    drill = await ClusterDrill(workers=1).start()
    repair_command = await drill.hold_up_a_shard()
    drill.reload("per_second = 60")
    await drill.alert("StreamweaveConfigSkew")
    return drill.with_parameters(repair_command=repair_command)


async def the_new_version_is_wrong() -> FireDrill:
    """After a savepoint, a run on a cluster gets a new version, whose new filter drops every seventh order.

    The run is healthy, but orders are missing in its files.
    """
    drill = ClusterDrill()
    old_graph = f"{orders.__name__}:graph"
    new_graph = f"{orders.__name__}:wrong_version"
    savepoint = "before-1.5"
    await drill.start(old_graph, "--on-term", "suspend")
    await drill.do(f"streamweave-lab savepoint {savepoint}")
    await drill.do(drill.deploy_command("new", new_graph, "--on-term", "suspend", "--allow-changed"))
    await wait_until("orders are missing", lambda: orders.missing_orders(drill.folder))
    print("Orders are missing.")
    return drill.with_parameters(
        savepoint=savepoint,
        old_graph=old_graph,
        config_file=drill.config_file,
        go_back_command=drill.deploy_command("old", old_graph, "--resume", savepoint),
    )
