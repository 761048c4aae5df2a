"""The one way in which tests wait for something that sends no event: look, pause, and look again.

    status = await until(run.status, lambda status: status.ready, during=run)
    wait_until(lambda: len(rows()) >= 3, story=log.read_text)

Each wait has a limit. A wait that fails says what it waited for, and what it last saw.
"""

from __future__ import annotations

import ast
import asyncio
import inspect
import linecache
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from types import CodeType, FunctionType
from typing import Any

LIMIT = 120.0
"""Seconds. The limit ends a hang, and never judges the speed of a machine."""
SHORTEST_PAUSE, LONGEST_PAUSE = 0.002, 0.02
MOST_CHARACTERS = 1000
"""Of one value in a message."""


class WaitedInVainError(AssertionError):
    """A wait has reached its limit, or what it depends on has ended."""


def wait_until(
    look: Callable[[], Any],
    condition: Callable[[Any], object] = bool,
    *,
    what: str | None = None,
    during: Any = None,
    story: Callable[[], object] | None = None,
    seconds: float = LIMIT,
    every: float | None = None,
    pause: Callable[[float], object] = time.sleep,
    clock: Callable[[], float] = time.monotonic,
) -> Any:
    """Return the first result of `look` that meets `condition`. An exception of any given function ends the wait.

    Args:
        look: Returns how things are now. If it is a lambda, a failure calls it once more, to show its parts.
        condition: Judges that result. Without it, the result itself must be true.
        what: A clause such as "the server answers". Without it, a failure quotes the source of the condition.
        during: A run or a process. The wait fails at once if that has ended and the condition is not met.
        story: Returns what else a failure should show, such as a log.
        seconds: The limit, by `clock`. If that is slow or stands still, as many real seconds end the wait too,
            but not fewer than LIMIT.
        every: The seconds between two looks. Without it, they begin short and grow.
        pause: Spends those seconds. It may pump a browser's events, or move a simulated clock.
        clock: Returns the time in seconds.

    Raises: WaitedInVainError.
    """
    __tracebackhide__ = True
    wait = _Wait(look, condition, what, during, story, seconds, clock)
    while True:
        has_ended = _has_ended(during)
        if wait.is_over(seen := look(), has_ended):
            return seen
        pause(wait.next_pause() if every is None else every)


async def until(
    look: Callable[[], Any],
    condition: Callable[[Any], object] = bool,
    *,
    what: str | None = None,
    during: Any = None,
    story: Callable[[], object] | None = None,
    seconds: float = LIMIT,
    every: float | None = None,
    pause: Callable[[float], Awaitable[object]] = asyncio.sleep,
    clock: Callable[[], float] | None = None,
) -> Any:
    """As `wait_until`, but the event loop goes on. `look` may be async, and `every=0` looks at each turn of the loop.

    The clock is that of the loop, so on a virtual loop the limit is in virtual seconds. These pass at once, so give
    `clock=time.monotonic` to wait there for a real thread or server.
    """
    __tracebackhide__ = True
    wait = _Wait(look, condition, what, during, story, seconds, clock or asyncio.get_running_loop().time)
    while True:
        has_ended = _has_ended(during)
        if inspect.iscoroutine(seen := look()):
            seen = await wait.answer_of(seen)
        if wait.is_over(seen, has_ended):
            return seen
        await pause(wait.next_pause() if every is None else every)


def _has_ended(during: Any) -> bool:
    if during is None:
        return False
    return during.poll() is not None if hasattr(during, "poll") else bool(during.settled)


class _Wait:
    """Decides when a wait is over, and words its failure."""

    def __init__(
        self,
        look: Callable[[], Any],
        condition: Callable[[Any], object],
        what: str | None,
        during: Any,
        story: Callable[[], object] | None,
        seconds: float,
        clock: Callable[[], float],
    ) -> None:
        self._look, self._condition, self._what, self._during, self._story = look, condition, what, during, story
        self._seconds, self._clock = seconds, clock
        self._began, self._really_began = clock(), time.monotonic()
        self._last: tuple[Any, ...] = ()
        """The last result of `look`, if there has been one."""

    def next_pause(self) -> float:
        return min(max(SHORTEST_PAUSE, (self._clock() - self._began) / 4), LONGEST_PAUSE)

    def is_over(self, seen: Any, has_ended: bool) -> bool:
        """Return whether `seen` meets the condition, or fail if nothing can any more.

        `has_ended` is from before the look, so that the last deeds of a process are not missed.
        """
        __tracebackhide__ = True
        self._last = (seen,)
        if self._condition(seen):
            return True
        if has_ended:
            raise self._failure(_ending(self._during))
        lasted, really_lasted = self._clock() - self._began, time.monotonic() - self._really_began
        if lasted >= self._seconds or really_lasted >= max(self._seconds, LIMIT):
            raise self._failure(f"{max(lasted, really_lasted):.0f} s have passed")
        return False

    async def answer_of(self, looking: Awaitable[Any]) -> Any:
        try:
            async with asyncio.timeout(self._seconds) as limit:
                return await looking
        except TimeoutError:
            if not limit.expired():
                raise
        raise self._failure(f"a look got no answer in {self._seconds:g} s")

    def _failure(self, why: str) -> WaitedInVainError:
        judge, arguments = (self._look, ()) if self._condition is bool else (self._condition, self._last)
        lines = [f"waited in vain until {self._what or _source_of(judge)}", why]
        lines += [f"last saw: {_brief(seen)}" for seen in self._last]
        lines += [f"  {text} = {value}" for text, value in _parts_of(judge, arguments).items()]
        if self._story is not None:
            try:
                lines.append(str(self._story()))
            except Exception as error:
                lines.append(f"its story could not be told: {error!r}")
        return WaitedInVainError("\n".join(lines))


# --- The words of a failure ---


def _ending(during: Any) -> str:
    if not hasattr(during, "poll"):
        return f"the run has ended: {_brief(during.status())}"
    said = ""
    if during.stdout or during.stderr:
        with suppress(Exception):  # the test may have closed a pipe, or a child may hold it open
            said = "".join(f"\n{_brief(part)}" for part in during.communicate(timeout=5) if part)
    return f"the process has ended with {during.poll()}{said}"


def _brief(value: Any) -> str:
    """Return the value's repr, without its middle if it is long. That of a Status has its state and counts."""
    text = repr(value)
    if len(text) > MOST_CHARACTERS:
        text = f"{text[: MOST_CHARACTERS // 2]} … {text[-MOST_CHARACTERS // 2 :]}"
    reasons = getattr(value, "reasons", None)
    if isinstance(reasons, tuple):
        text += "".join(f"\n  {reason}" for reason in reasons if str(reason) not in text)
    return text


def _source_of(function: Callable[..., object]) -> str:
    if not isinstance(function, FunctionType):
        return _brief(function)
    code = function.__code__
    found = _lambda_of(code)
    return f"`{ast.unparse(found.body) if found else code.co_name}` ({code.co_filename}:{code.co_firstlineno})"


def _lambda_of(code: CodeType) -> ast.Lambda | None:
    """Return the lambda that has this code. Of several in a line, it is the innermost with most of its instructions."""
    if code.co_name != "<lambda>":
        return None
    places = [(line, column) for line, _, column, _ in code.co_positions() if line and column]

    def fit(node: ast.Lambda) -> tuple[int, int]:
        start, end = (node.body.lineno, node.body.col_offset), (node.body.end_lineno, node.body.end_col_offset)
        return sum(start <= place < end for place in places), node.col_offset

    nodes = ast.walk(ast.parse("".join(linecache.getlines(code.co_filename))))
    in_line = [node for node in nodes if isinstance(node, ast.Lambda) and node.lineno == code.co_firstlineno]
    return max(in_line, key=fit, default=None)


def _parts_of(function: Callable[..., object], arguments: tuple[Any, ...]) -> dict[str, str]:
    """Return the values behind a verdict: those of a lambda's parts, or those that another function closes over."""
    if not isinstance(function, FunctionType):
        return {}
    values: dict[str, Any] = {}

    def note(text: str, value: Any) -> Any:
        values[text] = value
        return value

    with suppress(Exception):  # the parts up to an error still tell something
        cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
        closed_over = {name: cell.cell_contents for name, cell in cells}
        if (found := _lambda_of(function.__code__)) is None:
            values = closed_over
        else:
            found.args.defaults, found.body = [], _Noting().visit(found.body)
            code = compile(ast.fix_missing_locations(ast.Expression(found)), "<parts>", "eval")
            noting = eval(code, {**function.__globals__, **closed_over, "_note_": note})
            noting.__defaults__ = function.__defaults__
            if inspect.iscoroutine(result := noting(*arguments)):
                result.close()
    telling = {text: value for text, value in values.items() if _tells_something(value, arguments)}
    return {text: _brief(value) for text, value in telling.items()}


def _tells_something(value: Any, shown: tuple[Any, ...]) -> bool:
    is_code = inspect.isroutine(value) or inspect.ismodule(value) or inspect.iscoroutine(value)
    is_mute = type(value).__repr__ is object.__repr__ or inspect.isgenerator(value) or inspect.isclass(value)
    return not (is_code or is_mute or any(value is each for each in shown))


class _Noting(ast.NodeTransformer):
    """Puts `_note_(its source, ...)` around each name, attribute, subscript and call."""

    def visit(self, node: ast.AST) -> Any:
        is_read = isinstance(getattr(node, "ctx", None), ast.Load) or isinstance(node, ast.Call)
        if not is_read or isinstance(node, ast.Tuple | ast.List | ast.Starred):
            return self.generic_visit(node)
        text = ast.unparse(node)
        return ast.Call(ast.Name("_note_", ast.Load()), [ast.Constant(text), self.generic_visit(node)], [])
