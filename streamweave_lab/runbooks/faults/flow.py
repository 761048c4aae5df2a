"""Faults in which a service stays up, but it fills up, or its items wait, are refused or get lost.

Each public function starts a fire drill (a throwaway service), breaks it, and waits until Prometheus shows the effect.
It returns the drill with the parameters that the runbook notebook needs for the repair. `start_drill` finds the
function by its name, and prints its docstring as the story for the person who practises.

`drill.write` creates a file in the service's folder; the drills' graphs turn their faults on when they see it.
`drill.define` sets the command line of a further program. `drill.alert` waits until an alert fires. `drill.do` runs a
shell command. `drill.command`, `in_folder` and `edit_command` (which replaces the settings) only return one.
`watch_seconds` is how long the notebook watches the service for each measurement.
"""

from __future__ import annotations

from streamweave_lab.runbooks.brokered_shop import start_with_broker
from streamweave_lab.runbooks.confirming import examine
from streamweave_lab.runbooks.diagnose import Cause
from streamweave_lab.runbooks.drill import FireDrill
from streamweave_lab.runbooks.waiting import wait_until

_GRAPHS = "streamweave_lab.runbooks.troubled_shops"
_BUSY = "schema_version = 1\nper_second = 200\n"
"""Settings with which a trend shows soon."""
_STEADY_SECONDS = 16
"""A step shows only after a steady past."""


async def not_ready() -> FireDrill:
    """Somebody pauses the run, and forgets to resume it."""
    drill = await FireDrill().start()
    await drill.do("streamweave-lab pause --why 'a quick look'")
    await drill.alert("StreamweaveNotReady")
    return drill.with_parameters()


async def a_call_hangs() -> FireDrill:
    """The node `pay` has no timeout, and the answer to one of its calls never comes. This counts after 30 seconds."""
    drill = await FireDrill().start(f"{_GRAPHS}:paying")
    drill.write("lost-answer", "")
    await drill.alert("StreamweaveCallHangs")
    return drill.with_parameters()


async def the_broker_is_away() -> FireDrill:
    """The service reads its orders from a small broker, which ends."""
    drill = FireDrill()
    await start_with_broker(drill)
    await drill.do(drill.command("stop", "broker"))
    await drill.alert("StreamweaveBrokerAway")
    return drill.with_parameters(repair_command=drill.command("start", "broker"))


async def the_frontier_stands_still() -> FireDrill:
    """The service counts orders and payments in windows of a second. The feed of the payments ends."""
    return await _end_the_feed("paid", "StreamweaveFrontierStuck")


async def a_source_is_silent() -> FireDrill:
    """The service expects a payment every few seconds, and no window waits for them. Their feed ends."""
    return await _end_the_feed("expecting_payments", "StreamweaveSourceSilent")


async def _end_the_feed(graph: str, alert: str) -> FireDrill:
    """Start a graph of `troubled_shops` with a program that feeds it payments, and then stop that program."""
    drill = FireDrill()
    drill.write("payments", "")
    drill.define("feed", "sh", "-c", "while date +%s >> payments; do sleep 0.5; done")
    await drill.do(drill.command("start", "feed"))
    await drill.start(f"{_GRAPHS}:{graph}")
    await drill.do(drill.command("stop", "feed"))
    await drill.alert(alert)
    await _until_diagnosed(drill, Cause.SILENT_SOURCE, watch_seconds=0.5)
    return drill.with_parameters(watch_seconds=0.5, repair_command=drill.command("start", "feed"))


async def backpressure() -> FireDrill:
    """The service awaits an audit of each order, and audits become slow: 64 a second, for 200 orders.

    The auditor could take more of them at once.
    """
    drill = FireDrill()
    # This source does not know its backlog, so the run gives advice only after some hundred calls.
    drill.write("shop.toml", "schema_version = 1\nper_second = 200\n")
    await drill.start(f"{_GRAPHS}:audited")
    return await _slow_down_audits(drill, "StreamweaveBackpressure")


async def the_lag_grows() -> FireDrill:
    """The service reads fifty orders a second from a small broker, and its audits slow down to sixteen a second.

    The auditor could take more of them at once.
    """
    drill = FireDrill()
    await start_with_broker(drill)
    return await _slow_down_audits(drill, "StreamweaveBackpressure")  # the lag is its effect, and has no alert


async def _slow_down_audits(drill: FireDrill, alert: str) -> FireDrill:
    """Make the audits of a started service slow, and wait for `alert`. The repair is what the run advises."""
    drill.write("audits-are-slow", "")
    await drill.alert(alert)
    await _until_diagnosed(drill, Cause.SLOW_NODE, watch_seconds=2)
    return drill.with_parameters(watch_seconds=2)


async def _until_diagnosed(drill: FireDrill, cause: Cause, watch_seconds: float) -> None:
    """Wait until the runbook's diagnosis finds `cause`. An alert may fire before it does."""

    async def is_confirmed() -> object:
        return (await examine(drill.incident, watch_seconds)).confirms(cause)

    await wait_until(f"the diagnosis says {cause}", is_confirmed)


async def items_are_refused() -> FireDrill:
    """The service refuses orders above a price, and keeps them as dead letters. Somebody types 15 instead of 150."""
    drill = await FireDrill().start(f"{_GRAPHS}:priced")
    await drill.do(f"{drill.edit_command('highest_price = 15')} && streamweave-lab reload --why 'allow higher prices'")
    await drill.alert("StreamweaveErrors")
    return drill.with_parameters(watch_seconds=1, edit_command=drill.edit_command("highest_price = 100"))


async def items_are_lost() -> FireDrill:
    """The service counts its orders in windows of a second. Every other order begins to arrive three seconds late."""
    drill = await FireDrill().start(f"{_GRAPHS}:counted")
    drill.write("slow-till", "")
    await drill.alert("StreamweaveItemsLate", outlasts_drill=True)  # it fires for minutes after the repair
    return drill.with_parameters(watch_seconds=1)


async def a_reload_was_refused() -> FireDrill:
    """Somebody writes a negative pace into the file, and overlooks that the reload fails."""
    drill = await FireDrill().start()
    await drill.do(drill.edit_command("per_second = -80"))
    await drill.do("streamweave-lab reload --why 'a faster pace'; test $? = 78")  # the exit code of a refusal
    await drill.alert("StreamweaveReloadFailed")
    return drill.with_parameters(edit_command=drill.edit_command("per_second = 80"))


async def memory_grows() -> FireDrill:
    """The service drops repeated receipts, and remembers each one for ever."""
    return await _fill_up("remembering", "StreamweaveStateGrows", repaired="forgetting")


async def a_limit_comes_near() -> FireDrill:
    """The service has room for 1,000 different vouchers, and 950 are in use."""
    return await _fill_up("with_vouchers", "StreamweaveLimitNear", repaired="with_room_for_vouchers")


async def _fill_up(graph: str, alert: str, repaired: str) -> FireDrill:
    """Run a graph of `troubled_shops` until `alert` fires. The repair is to deploy another one."""
    drill = FireDrill()
    drill.write("shop.toml", _BUSY)
    await drill.start(f"{_GRAPHS}:{graph}")
    await drill.alert(alert)
    return drill.with_parameters(deploy_command=drill.deploy_command(repaired, f"{_GRAPHS}:{repaired}"))


async def results_are_old() -> FireDrill:
    """The rows of the service may be a minute old. A relay holds each order back for an hour."""
    return await _spoil_the_input("relayed", "StreamweaveDataTooOld", switch="slow-relay")


async def results_are_missing() -> FireDrill:
    """The service looks up the price of each article. The tills send the articles' names in capitals."""
    return await _spoil_the_input("with_prices", "StreamweaveNoMatches", switch="capitals")


async def results_have_changed() -> FireDrill:
    """The service sends each order above a price to a review: one in ten. Somebody types 8 instead of 80."""
    drill = FireDrill()
    drill.write("shop.toml", f"{_BUSY}highest_price = 80\n")
    await drill.start(f"{_GRAPHS}:screened")
    await drill.incident.until("the shares have been steady", lambda status: status.uptime > _STEADY_SECONDS)
    typo, repair = (drill.edit_command("per_second = 200", f"highest_price = {price}") for price in (8, 80))
    await drill.do(f"{typo} && streamweave-lab reload --why 'review dear orders'")
    await _until_diagnosed(drill, Cause.CHANGED_SHARE, watch_seconds=1)  # a mere change sets off no alert
    return drill.with_parameters(watch_seconds=1, edit_command=repair, try_settings="highest_price=80")


async def a_rule_is_broken() -> FireDrill:
    """The service expects known articles. The tills send the articles' names in capitals."""
    return await _spoil_the_input("with_rules", "StreamweaveRuleBroken", switch="capitals")


async def _spoil_the_input(graph: str, alert: str, switch: str) -> FireDrill:
    """Run a graph of `troubled_shops` with the file `switch` until `alert` fires. The repair removes that file."""
    drill = FireDrill()
    drill.write("shop.toml", _BUSY)
    drill.write(switch, "")
    await drill.start(f"{_GRAPHS}:{graph}")
    await drill.alert(alert)
    return drill.with_parameters(repair_command=drill.in_folder(f"rm {switch}"))
