"""Faults in which the checkpoints of a service cannot be written to their store, or read from it.

Each public function starts a fire drill (a throwaway service), breaks it, and waits until Prometheus shows the effect.
It returns the drill with the parameters that the runbook notebook needs for the repair. `start_drill` finds the
function by its name, and prints its docstring as the story for the person who practises.

`drill.command` only returns a shell command. `drill.do` runs one in the service's folder, which has the store in
checkpoints/. `drill.alert`, `drill.event` and `drill.incident.until` wait: for an alert to fire, for the run to report
an event, and for a condition on the run's status.
"""

from __future__ import annotations

import shutil

from streamweave_lab.runbooks.cluster_drill import ClusterDrill
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.status.document import Status
from streamweave_lab.status.shards.parts import broken_parts


async def a_damaged_checkpoint() -> FireDrill:
    """The service works on after a backup, and is stopped.

    Then a file of each checkpoint is overwritten with zeros, as by a failing disk.
    """
    drill = await FireDrill().start("streamweave_lab.runbooks.orders:graph", "--keep", "1000")
    backup = drill.folder / "backup"
    shutil.copytree(drill.store, backup, ignore=shutil.ignore_patterns(".*"))  # without the lock and unfinished ones
    await drill.do(f"streamweave-lab checkpoint && {drill.command('stop')}")
    for file in drill.folder.glob("checkpoints/*/count.bin"):  # the saved state of the node "count"
        file.write_bytes(bytes(file.stat().st_size))
    await drill.do(drill.command("start"))
    print("exit code", await drill.exit_code())  # the service cannot resume, and exits
    await drill.alert("StreamweaveUnreachable")
    return drill.with_parameters(
        backup=str(backup),
        stop_command=drill.command("stop"),
        restore_command=drill.in_folder("mv checkpoints damaged && cp -a backup checkpoints"),
        start_command=drill.command("start"),
    )


async def the_checkpoint_is_too_old_or_fails() -> FireDrill:
    """A job that cleans up old files deletes the lock file of the store."""
    drill = await FireDrill().start()
    await drill.do("rm checkpoints/.held-shop")  # "shop" is the name of the graph
    await drill.incident.until("the run notices it", lambda status: "lost_store" in status.causes)
    await drill.alert("StreamweaveCheckpointTooOld")
    return drill.with_parameters(
        stop_command=drill.command("stop"), start_command=drill.command("start"), should_continue=True
    )


async def the_store_cannot_be_reached() -> FireDrill:
    """The store of a run on a cluster shuts down, and breaks all connections. It is a real PostgreSQL server."""
    drill = await ClusterDrill(workers=1, database=True).start()
    await drill.end("database", how="SIGINT")  # sends the signal, and waits until the server has ended
    await drill.event("checkpoint.failed")
    await drill.alert("StreamweaveNotReady")
    # Until the coordinator has tried the store itself, only the worker's link is known to be broken.
    await drill.incident.until("no process reaches the store", _is_store_blamed)
    return drill.with_parameters(repair_command=drill.command("start", "database"))


def _is_store_blamed(status: Status) -> bool:
    return [part.role for part in broken_parts(status)] == ["store"]


async def the_disk_is_full() -> FireDrill:
    """An old export takes the space.

    The drill fills no disk. While the file `old-export.csv` exists, the service limits the size of its own files. So
    the system really refuses each checkpoint, but says "File too large" instead of "No space left on device".
    """
    drill = await FireDrill().start("streamweave_lab.runbooks.process_faults:short_of_space", "--keep", "3")
    drill.write("old-export.csv", "order\n")
    await drill.incident.until("a checkpoint fails", lambda status: status.checkpoint and status.checkpoint.problem)
    await drill.alert("StreamweaveCheckpointTooOld")
    return drill.with_parameters(
        space_command=drill.in_folder("du -sh checkpoints rows.jsonl *.csv"),
        free_command=drill.in_folder("rm old-export.csv"),
        restart_command=drill.command("restart"),
    )


async def the_disk_of_the_shards_is_full() -> FireDrill:
    """The workers of a run on a cluster cannot write to its SQLite store.

    The drill fills no disk. It limits the size of their files with `prlimit`. So the commits really fail, but SQLite
    says "disk I/O error" instead of "database or disk is full".
    """
    drill = await ClusterDrill(workers=1).start()
    lift_limit_command = await drill.limit_file_size()
    await drill.event("checkpoint.failed")
    await drill.alert("StreamweaveNotReady")
    return drill.with_parameters(
        space_command=f"prlimit --pid {drill.pid('worker-1')} --fsize", free_command=lift_limit_command
    )
