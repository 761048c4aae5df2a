"""The requests for verbs, as JSON carries them. A `…Body` validates one, and turns it into the method's arguments.

The OpenAPI page is made from these classes, so their names, docstrings and descriptions are public.
"""

from __future__ import annotations

from typing import Annotated, Any, ClassVar

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field

from streamweave_lab.config.messages import int_if_whole
from streamweave_lab.config.strict import verify_seconds
from streamweave_lab.engine.breakpoints.comparison import Comparison
from streamweave_lab.engine.previewing.arguments import MOST_ITEMS, MOST_SECONDS, USUAL_ITEMS, USUAL_SECONDS
from streamweave_lab.engine.verbs.muting import LONGEST_MUTE_SECONDS, LONGEST_REASON

Arguments = tuple[tuple[Any, ...], dict[str, Any]]
"""The positional and the keyword arguments of a verb."""


WholeNumber = Annotated[int, BeforeValidator(int_if_whole)]  # in JSON, 3.0 is an integer too
Seconds = Annotated[float, Field(ge=0, le=86_400, allow_inf_nan=False)]


class Body(BaseModel):
    """The body of a request that controls the run. An empty body is an object without members."""

    model_config = ConfigDict(extra="forbid", strict=True)
    example: ClassVar[dict[str, Any]] = {}
    """A valid body, shown in error messages and on the OpenAPI page."""

    why: str = Field("", max_length=500, description="The reason; kept with events and configuration versions.")

    @property
    def author(self) -> str:
        """The author of the request, for the run's events."""
        return "http"

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments of the verb.

        `default_verify` is the server's value for the field `verify` of a ReloadBody. Other bodies ignore it.
        """
        return (), self.model_dump(exclude={"why"})


class EmptyBody(Body):
    """A request without options."""


class TimeoutBody(Body):
    """A request with a timeout."""

    example = {"timeout": 30}

    timeout: Seconds = Field(30.0, description="Seconds after which the run is stopped and drops what is left.")


# To verify a change is to watch the run afterwards, and to roll the change back if the run does worse.
class ReloadBody(Body):
    """A change of the configuration that can be verified."""

    example = {"why": "the limit was too tight", "verify": 5}

    verify: float | None = Field(
        None,
        ge=0,
        le=600,
        allow_inf_nan=False,
        description="Seconds to watch the run after the change; if it does worse, the change is rolled back. "
        "0 turns this off. By default as set with `run --verify`.",
    )
    strict: bool = Field(
        False,
        description="Roll back also if a latency or a yield gets much worse; otherwise `notes` only report that. "
        "If no time is set, the run is watched for 30 seconds.",
    )

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments of the verb, with `default_verify` if the request has no `verify`."""
        return (), self.model_dump(exclude={"why", "strict"}) | {"verify": self._verify_seconds(default_verify)}

    def _verify_seconds(self, default: float) -> float:
        return verify_seconds(self.verify, default, is_strict=self.strict)


class ConfigureBody(ReloadBody):
    """New values for fields of the configuration."""

    example = {"changes": {"speed": 60}, "why": "the limit was too tight"}

    changes: dict[str, Any] = Field(
        min_length=1, max_length=1000, description='New values by dotted name: `{"speed": 60, "sink.path": "b"}`.'
    )

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments by position: as keywords, they would collide with a setting named "verify"."""
        return (dict(self.changes), self._verify_seconds(default_verify)), {}


class TuneBody(ReloadBody):
    """New values for arguments of nodes."""

    example = {"nodes": {"tax": {"concurrency": 16}}, "why": "the API is slow"}

    nodes: dict[str, Annotated[dict[str, Any], Field(min_length=1, max_length=20)]] = Field(
        min_length=1,
        max_length=200,
        description='New values by node and argument: `{"tax": {"concurrency": 16}, "rows": {"lag": "70s"}}`. '
        "`tunable` in GET /status lists those that can change.",
    )

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the nodes as the one positional argument, and `verify`."""
        return (dict(self.nodes),), {"verify": self._verify_seconds(default_verify)}


class PreviewBody(Body):
    """Settings to try on the next items."""

    example = {"change": {"minimum": 40}, "items": 2000}

    change: dict[str, Any] = Field(
        max_length=1000, description='New values by dotted name: `{"minimum": 40, "rows.lag": "70s"}`.'
    )
    items: WholeNumber = Field(USUAL_ITEMS, ge=1, le=MOST_ITEMS, description="Items to try, of all sources together.")
    timeout: float = Field(
        USUAL_SECONDS,
        gt=0,
        le=MOST_SECONDS,
        description="Seconds in all; half of them to wait for items.",
    )
    calls: bool = Field(False, description="Really make the calls of async nodes, instead of stopping before them.")


class RollbackBody(ReloadBody):
    """The configuration version to go back to."""

    example = {"version": 1, "why": "errors rose"}

    # JavaScript and many JSON parsers read integers exactly only up to 2**53.
    version: WholeNumber | None = Field(
        None, ge=1, le=2**53, description="A version from GET /config/history; by default the previous one."
    )


class SavepointBody(Body):
    """The name of a new savepoint."""

    example = {"name": "before-1.5"}

    name: str = Field(max_length=200, description="Up to 64 letters, digits, `_`, `.` and `-`; not a number.")


class PauseBody(Body):
    """Without `when` and `at` the run pauses now. With both, it gets a breakpoint in the place of an earlier one."""

    when: Comparison | None = Field(None, description='Such as `{"field": "price", "op": "<", "value": 0}`.')
    at: str | None = Field(None, max_length=500, description='A port such as "parse.out", or an edge.')

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return only the arguments that were given, because the `pause` of a user's own Run takes none."""
        return (), self.model_dump(exclude={"why"}, exclude_none=True)


# The verb "step" lets a paused run process a few items, or go on to an event time.
class StepBody(Body):
    """How far a paused run moves."""

    example = {"items": 1}

    items: WholeNumber | None = Field(
        None, ge=1, le=1_000_000, description="Items to let in; not together with `until`."
    )
    until: float | None = Field(None, allow_inf_nan=False, description="The event time to reach, in seconds.")
    timeout: Seconds = Field(30.0, description="Seconds to wait for items in flight.")


class SignedBody(Body):
    """A request that History shows with its author."""

    by: str = Field("", max_length=100, description='Who asks. "anna" is recorded as "anna over http".')

    @property
    def author(self) -> str:
        """The author of the request. Nobody checks the client's name, so "over http" follows it."""
        return f"{self.by} over http" if self.by else "http"

    def arguments(self, default_verify: float = 0.0) -> Arguments:
        """Return the arguments of the verb, without the author."""
        return (), self.model_dump(exclude={"why", "by"})


class NodeBody(SignedBody):
    """A node."""

    example = {"node": "risk_model"}

    node: str = Field(max_length=500, description="Its name.")


class LettersBody(SignedBody):
    """Some or all letters of a DeadLetters node. GET /dead_letters lists them."""

    example = {"dead_letters": "dead", "node": "parse", "error": "ValueError"}

    dead_letters: str = Field(max_length=500, description="The name of the DeadLetters node.")
    node: str | None = Field(
        None, max_length=500, description='Only those that this node has refused; "join.left" also names its input.'
    )
    error: str | None = Field(None, max_length=500, description="Only those with this class of error.")


class ReprocessBody(LettersBody):
    """Dead letters that their nodes shall get again."""

    late: bool = Field(False, description="Also send those that would be late. They go as late items do.")
    timeout: Seconds = Field(300.0, description="Seconds after which the rest stay.")


class UnmuteBody(SignedBody):
    """An incident."""

    example = {"incident": "3f2a9c"}

    incident: str = Field(max_length=500, description="Its `id` in GET /status or GET /incidents.")


class MuteBody(UnmuteBody):
    """An incident, with either `duration` or `normal`."""

    example = {"incident": "3f2a9c", "duration": 3600, "reason": "known"}

    duration: float | None = Field(None, gt=0, le=LONGEST_MUTE_SECONDS, description="Seconds for which it is muted.")
    reason: str = Field("", max_length=LONGEST_REASON, description="Shown with the incident; by default `why`.")
    normal: bool = Field(False, description="Take the present share or volume as the new normal.")


# A tap samples the items that pass some ports of the graph's nodes, without taking them out.
class TapBody(Body):
    """Which items to show."""

    example = {"pattern": "parse.*", "n": 5}

    pattern: str = Field(
        min_length=1, max_length=200, description='Ports, as a pattern like those for file names: "parse.*".'
    )
    n: WholeNumber = Field(10, ge=1, le=1000, description="Items to show of each port.")
    seconds: float | None = Field(None, ge=0, le=600, allow_inf_nan=False, description="The longest time to wait.")
    every: WholeNumber = Field(1, ge=1, le=1_000_000, description="Show one item in this many.")
