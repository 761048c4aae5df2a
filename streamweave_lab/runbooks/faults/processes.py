"""Faults in which the process of a service ends, does not start, or cannot be reached.

Each public function starts a fire drill (a throwaway service), breaks it, and waits until Prometheus shows the effect.
It returns the drill with the parameters that the runbook notebook needs for the repair. `start_drill` finds the
function by its name, and prints its docstring as the story for the person who practises.

`drill.write` creates a file in the service's folder, where service.sh is its start script, and where some files turn a
fault on. `drill.command` only returns a shell command, and `drill.do` runs one. `drill.keep_up` restarts a program
whenever it ends. `drill.alert` waits until a Prometheus alert fires; with `outlasts_drill`, the drill does not later
wait for that alert to end. `drill.incident` is the connection to the service that the person on call uses.
"""

from __future__ import annotations

import os
import secrets
import shlex
import signal

from streamweave_lab.runbooks.cluster_drill import ClusterDrill
from streamweave_lab.runbooks.drill import FireDrill

_GRAPHS = "streamweave_lab.runbooks.process_faults"


async def the_process_was_killed() -> FireDrill:
    """The process gets SIGKILL in the middle of its work, and nothing starts it again."""
    drill = await FireDrill().start()
    os.kill(drill.pid(), signal.SIGKILL)
    print("exit code", await drill.exit_code())
    await drill.alert("StreamweaveUnreachable")
    return drill.with_parameters(start_command=drill.command("start"))


async def a_drain_timed_out() -> FireDrill:
    """The service is stopped while the node `pay` waits for another system, which comes back too late."""
    drill = await FireDrill().start(f"{_GRAPHS}:slow_payments", "--drain-timeout", "1")
    drill.write("outage", "")  # `pay` waits while this file exists
    await drill.incident.until(
        "a drain would take too long", lambda status: status.to_drain and status.to_drain.seconds > 3
    )
    await drill.do(f"{drill.command('stop')} && rm outage")
    print("exit code", await drill.exit_code())
    await drill.alert("StreamweaveUnreachable")
    return drill.with_parameters(start_command=drill.command("start"))


async def the_kernel_has_died_or_was_interrupted() -> FireDrill:
    """The process that started a run on a cluster is killed. Scheduler and worker stay.

    Here that process is `streamweave-lab run`, which stands in for a kernel.
    """
    drill = await ClusterDrill(workers=1).start()
    await drill.end("service")
    await drill.alert("StreamweaveUnreachable")
    return drill.with_parameters(start_command=drill.command("start"))


async def the_whole_cluster_is_down() -> FireDrill:
    """Service, worker and scheduler are killed at once.

    Once the service is started again, the drill restarts it until it finds a worker, as systemd would.
    """
    drill = await ClusterDrill(workers=1).start()
    await drill.end("service", "worker-1", "scheduler")
    await drill.alert("StreamweaveUnreachable")
    drill.keep_up("service")
    return drill.with_parameters(
        start_scheduler_command=drill.command("start", "scheduler"),
        start_workers_command=drill.command("start", "worker-1"),
        start_command=drill.command("start"),
    )


async def it_does_not_start() -> FireDrill:
    """Somebody misspells a setting, and restarts the service."""
    drill = await FireDrill().start()
    drill.write("shop.toml", "schema_version = 1\nper_secnod = 80\n")
    await drill.do(drill.command("restart"))
    print("exit code", await drill.exit_code())
    await drill.alert("StreamweaveUnreachable")
    options = shlex.join(["--config", drill.config_file, "--checkpoint", drill.store])
    return drill.with_parameters(
        validate_command=drill.in_folder(f"streamweave-lab validate streamweave_lab.runbooks.orders:graph {options}"),
        fix_command=drill.edit_command("per_second = 80"),
        start_command=drill.command("start"),
    )


async def it_starts_again_and_again() -> FireDrill:
    """The process is killed soon after each start.

    The drill uses up no memory. The file `memory-limit` stands in for a limit that is too low: while it exists, the
    process sends itself SIGKILL, as Linux would.
    """
    drill = await FireDrill().start(f"{_GRAPHS}:short_of_memory")
    drill.keep_up("service")
    drill.write("memory-limit", "")
    await drill.alert("StreamweaveRestarting", outlasts_drill=True)
    return drill.with_parameters(
        fix_command=drill.in_folder("rm memory-limit"), restart_command=drill.command("restart"), steady_seconds=6
    )


async def a_poison_item() -> FireDrill:
    """One order arrives with a # before its number, and the node `parse` cannot read that.

    A corrected version of the graph is at hand.
    """
    drill = await FireDrill().start(f"{_GRAPHS}:strict_parser")
    corrected = f"{_GRAPHS}:corrected_parser"
    drill.define_service(corrected, name="corrected")  # writes the start script corrected.sh
    drill.keep_up("service")
    drill.write("poison", "")  # the next order gets the #
    await drill.alert("StreamweaveRestarting", outlasts_drill=True)
    return drill.with_parameters(
        rehearse_command=drill.in_folder(f"streamweave-lab checkpoints rehearse checkpoints {corrected}"),
        deploy_command=drill.in_folder("cp corrected.sh service.sh"),
        restart_command=drill.command("restart"),
        steady_seconds=5,
    )


async def commands_cannot_reach_the_run() -> FireDrill:
    """The token of the service is renewed, but the copy of the person on call is not."""
    drill = await FireDrill().start()
    drill.incident.token_file = drill.write("my-token", (drill.folder / "token").read_text())
    drill.write("token", secrets.token_urlsafe())
    # Wait until Prometheus has a scrape from 3 s after the change of the token, and no alert exists.
    later = (drill.folder / "token").stat().st_mtime + 3
    await drill.series(f"streamweave_ready == 1 and timestamp(streamweave_ready) > {later} unless on () ALERTS")
    print("Prometheus still reaches the service, and no alert fires.")
    return drill.with_parameters(token_command=drill.in_folder("cp token my-token"))


# A port is an input or output of a node. Beyond the limit, the metrics combine ("fold") nodes into one.
async def metrics_are_folded() -> FireDrill:
    """The service is restarted with a limit of 2 ports in its environment.

    Its small graph outgrows that, as a wide one outgrows the default of 1,000.
    """
    drill = await FireDrill().start()
    drill.write("service.env", "export STREAMWEAVE_METRICS_PORTS=2\n")
    drill.write("service.sh", ". ./service.env\n" + (drill.folder / "service.sh").read_text())
    await drill.do(drill.command("restart"))
    await drill.alert("StreamweaveMetricsFolded")
    return drill.with_parameters(
        # The runbook replaces {ports} by the new limit.
        set_command=drill.in_folder("echo export STREAMWEAVE_METRICS_PORTS={ports} > service.env"),
        restart_command=drill.command("restart"),
    )
