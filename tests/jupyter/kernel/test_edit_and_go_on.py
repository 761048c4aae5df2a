"""A seeded state machine of what people do in a real kernel. Plain Python judges the results after each move.

The judge knows only what the notebook has shown: the line under a start, errors and warnings.
"""

import ast
import re
from collections import Counter
from dataclasses import dataclass, replace
from queue import Empty
from random import Random

import pytest

from tests.jupyter.conftest import Kernel

pytestmark = pytest.mark.systems

ROOM = """
from dataclasses import dataclass

@dataclass(frozen=True)
class Room:
    name: str
"""
FUNCTION = """
def gross(n):
    {slip}
    return {{"room": Room("abc"[n % 3]), "cents": n * {factor}}}
"""
SLIPS = {
    "": "pass",
    "typo": "nn + 1",
    "endless": "print('stuck', flush=True)\n    while True: pass",
    "bad item": "1 / (n % 37 - 36)",
    "endless item": "if n % 37 == 36:\n        print('stuck', flush=True)\n        while True: pass",
}
CLASS = """
class Numbered(sw.Step):
    def opened(self):
        self.count = 0

    def on_item(self, sale):
        self.count += 1
        self.emit(self.out, {{**sale, "cents": sale["cents"] + self.count * {bonus}}})

    def snapshot(self):
        return self.count

    def restore(self, state):
        self.count = state
"""
DRAW = """
rows = sw.Replay("rows", range(10**7), time=float, every=0.002)
sums = sw.Window("sums", sw.sum("cents"), sw.Tumbling(seconds={size}), key="room")
graph = sw.Graph("shop", rows >> sw.Map("gross", gross) >> Numbered("numbered") >> sums >> sw.Collect("out"))
"""
RESULTS = "print((run['rows'].position, [(each.key.name, each.start, each.value) for each in run['out'].items]))"


@dataclass(frozen=True)
class Code:
    factor: int = 1
    bonus: int = 0
    size: int = 10
    slip: str = ""


def plain_python(cuts: list[tuple[int, Code]], items: int) -> dict[tuple[str, float], int]:
    """Return the sums of the first `items` sales. Each cut says from which item on some code is in force."""
    sums = Counter()
    for n in range(items):
        code = next(code for first, code in reversed(cuts) if first <= n)
        sums["abc"[n % 3], n // code.size * code.size] += n * code.factor + (n + 1) * code.bonus
    return dict(sums)


class Person:
    def __init__(self, kernel: Kernel, seed: int) -> None:
        self.kernel, self.dice = kernel, Random(seed)
        self.typed = self.drawn = Code()
        self.cuts: list[tuple[int, Code]] = []
        self.is_working = self.is_drained = self.was_told_of_split_keys = False
        self.failed_at: int | None = None
        """The item at which a failed run has kept its state."""
        self.moves: list[str] = []
        for cell in (ROOM, self.function(), CLASS.format(bonus=0)):
            self.cell(cell)
        self.start_without_resume()

    def cell(self, code: str, *, interrupt_after: str | None = None) -> str:
        """Run a cell, and return all that the notebook shows meanwhile, under any cell."""
        client, shown = self.kernel.client, ""
        asked = client.execute(code, stop_on_error=False)
        for _ in range(600):
            try:
                message = client.get_iopub_msg(timeout=0.2)
            except Empty:
                if interrupt_after is not None and interrupt_after in shown:
                    self.kernel.manager.interrupt_kernel()
                continue
            content = message["content"]
            shown += f"{content['ename']}: {content['evalue']}" if "ename" in content else content.get("text", "")
            if content.get("execution_state") == "idle" and message["parent_header"].get("msg_id") == asked:
                self.was_told_of_split_keys |= "Room" in shown
                return shown
        raise AssertionError(f"the kernel does not answer after {self.moves}")

    def function(self) -> str:
        return FUNCTION.format(factor=self.typed.factor, slip=SLIPS[self.typed.slip])

    # --- The moves ---

    def run_a_cell_again(self) -> None:
        assert self.cell(self.dice.choice([self.function(), CLASS.format(bonus=self.typed.bonus)])) == ""

    def define_the_keys_class_again(self) -> None:
        self.cell(ROOM)

    def edit_the_function(self, slip: str = "") -> None:
        self.typed = replace(self.typed, factor=self.typed.factor + 1, slip=slip)
        self.cell(self.function())
        if self.is_working:
            assert "gross was edited" in self.cell("print(run.explain())")

    def edit_the_class(self) -> None:
        self.typed = replace(self.typed, bonus=self.typed.bonus + 1)
        self.cell(CLASS.format(bonus=self.typed.bonus))

    def edit_the_window(self) -> None:
        self.typed = replace(self.typed, size=30 - self.typed.size)
        self.start_with_resume()

    def make_a_syntax_error(self) -> None:
        assert "SyntaxError" in self.cell("def gross(n) return n")

    def start_with_a_typo(self) -> None:
        self.edit_the_function("typo")
        if (shown := self.start("resume=True")) is not None:
            shown += self.cell("await run.execution.over()") + self.cell("pass")
            assert shown.count("NameError") == 1, shown
            self.note_the_failure()
        self.edit_the_function()

    def start_with_an_endless_function(self, slip: str = "endless") -> None:
        self.edit_the_function(slip)
        if self.start("resume=True", then="await run.done()") is not None:
            self.note_the_failure()
        self.edit_the_function()

    def fail_at_a_later_item_and_continue(self) -> None:
        self.start_with_an_endless_function(self.dice.choice(["bad item", "endless item"]))
        self.start_with_resume()

    def note_the_failure(self) -> None:
        assert "failed gross ()" in self.cell("print(run.status().state, run.failure.node, run.status().losses)")
        self.failed_at = int(self.cell("print(run.failure.item)"))

    def interrupt_a_cell_that_waits(self) -> None:
        # Short sleeps, because ipykernel notices an interrupt only when something wakes its loop.
        self.cell("print('waits', flush=True)\nwhile True: await asyncio.sleep(0.02)", interrupt_after="waits")

    def start_with_resume(self) -> None:
        self.start("resume=True")

    def start_without_resume(self) -> None:
        self.start("")

    def start_the_graph_as_it_was_drawn(self) -> None:
        if self.drawn.slip:
            return
        is_stale = (self.drawn.factor, self.drawn.bonus) != (self.typed.factor, self.typed.bonus)
        if (shown := self.start("resume=True", draws=False)) is not None:
            assert ("drawn" in shown) == is_stale, shown

    def drain(self) -> None:
        self.cell("await run.drain();")
        self.is_drained, self.is_working = self.is_drained or self.is_working, False

    MOVES = (
        *(run_a_cell_again, define_the_keys_class_again, edit_the_function, edit_the_class, edit_the_window),
        *(make_a_syntax_error, start_with_a_typo, start_with_an_endless_function, interrupt_a_cell_that_waits),
        *(start_with_resume, start_without_resume, start_the_graph_as_it_was_drawn, drain),
        fail_at_a_later_item_and_continue,
    )

    def start(self, options: str, *, draws: bool = True, then: str = "await run.started()") -> str | None:
        """Start the graph, and return what the cell shows; None if the start is refused."""
        if draws:
            self.drawn = self.typed
            assert self.cell(DRAW.format(size=self.typed.size)) == ""
        code, continues = self.drawn, bool(options) and (self.is_working or self.failed_at is not None)
        shown = self.cell(f"run = graph.start({options})\n{then}", interrupt_after="stuck")
        if continues and code.size != self.cuts[-1][1].size:
            assert "StateError: sums: its saved windows have the size" in shown
            return None
        if continues:
            was = self.cuts[-1][1]
            assert shown.count("run 'shop': continues at") == 1, shown
            if self.failed_at is None:
                (first,) = re.findall(r"continues at item ([\d,]+) of rows", shown)
            else:
                assert "continues at the item that failed in gross" in shown
                first = str(self.failed_at)
            is_hidden = code.slip == was.slip == "endless"  # Python compiles nothing behind an endless loop
            edited = {"gross": code.factor != was.factor and not is_hidden, "numbered": code.bonus != was.bonus}
            named = re.findall(r"new code: ([^;]*)", shown)
            assert named == ([", ".join(filter(edited.get, edited))] if any(edited.values()) else []), shown
            self.cuts.append((int(first.replace(",", "")), code))
        else:
            assert ("begins anew, because" in shown) == bool(options), shown
            if self.cuts:  # before its first start, the kernel may have a failed run of another test
                assert ("that the failed run had kept" in shown) == (self.failed_at is not None), shown
            self.cuts, self.was_told_of_split_keys = [(0, code)], False
        self.is_working, self.is_drained, self.failed_at = not code.slip, False, None
        return shown

    # --- The judge ---

    def judge(self) -> None:
        self.cell("await asyncio.sleep(0.06)")
        state = self.cell("print(run.status().state)")
        assert ("running" in state) == self.is_working, state
        position, results = ast.literal_eval(self.cell(RESULTS).splitlines()[-1])
        found = Counter()
        for room, start, cents in results:
            assert (room, start) not in found or self.was_told_of_split_keys
            found[room, start] += cents
        expected = plain_python(self.cuts, position)
        if not self.is_drained:  # the newest windows are open, or on their way
            newest = max((start for _, start in found), default=-1)
            expected = {key: cents for key, cents in expected.items() if key[1] <= newest}
        assert dict(found) == expected

    def go(self, moves) -> None:
        for move in (*moves, Person.drain):
            self.moves.append(move.__name__)
            try:
                move(self)
                self.judge()
            except AssertionError as error:
                error.add_note(f"after the moves {self.moves}")
                raise


def test_each_move_leaves_the_results_of_plain_python_and_a_kernel_that_answers(kernel):
    moves = [*Person.MOVES, *[Person.start_with_resume] * 4]
    Random(45).shuffle(moves)
    Person(kernel, 45).go(moves)


@pytest.mark.long
@pytest.mark.parametrize("seed", range(20))
def test_any_sequence_of_moves_does(kernel, seed):
    person = Person(kernel, seed)
    person.go(person.dice.choices([*Person.MOVES, *[Person.start_with_resume] * 4], k=40))
