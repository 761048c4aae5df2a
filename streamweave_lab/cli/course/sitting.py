"""Run one handed-in notebook in a kernel of its own, and note its verdicts.

The kernel is this Python, whichever one the notebook names. All output is thrown away. After each of the course's
checks, the kernel writes the verdict to a file. In the end it is killed, with the processes that it has started.
"""

from __future__ import annotations

import asyncio
import json
import os
from contextlib import suppress
from math import ceil
from pathlib import Path
from subprocess import DEVNULL
from tempfile import TemporaryDirectory
from typing import Any, cast

import psutil
from jupyter_client.kernelspec import KernelSpecManager
from jupyter_client.manager import AsyncKernelManager
from nbclient import NotebookClient
from nbclient.exceptions import DeadKernelError
from nbformat.v4 import new_code_cell, new_notebook

from streamweave_lab.cli.course.hand_ins import CellToRun, HandIn
from streamweave_lab.examples.exercises import Verdict
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.showing import cut_to

_PREPARE = """exec('''
import asyncio, os, sys
sys.stdout = sys.stderr = open(os.devnull, "w", encoding="utf-8")

def wake():  # ipykernel interrupts a cell that awaits only when its loop wakes
    asyncio.get_running_loop().call_later(0.5, wake)
wake()
''', {})"""
_BEFORE_CHECK = """from streamweave_lab.examples.exercises import VERDICTS as _verdicts, exercise, expect
_verdicts.clear()"""
_AFTER_CHECK = "__import__('pathlib').Path({file!r}).write_text(__import__('json').dumps(_verdicts))"
"""These three cells bind no name that a solution may use."""


class _Client(NotebookClient):
    """A client that keeps neither outputs nor widgets, because a cell may display without end."""

    def process_message(self, msg: dict[str, Any], cell: Any, cell_index: int) -> None:
        if msg["msg_type"] == "status":
            super().process_message(msg, cell, cell_index)

    async def error_of(self, code: str) -> str:
        """Run code as a cell, and return its error, or "". Raises: DeadKernelError."""
        self.nb.cells = [new_code_cell(code)]
        reply: dict[str, Any] = {}
        self.on_cell_error = lambda execute_reply, **_: reply.update(execute_reply["content"])
        began = SYSTEM_CLOCK.now()
        await self.async_execute_cell(self.nb.cells[0], 0)
        is_overdue = self.timeout is not None and SYSTEM_CLOCK.now() - began >= self.timeout
        if reply and is_overdue:  # the error's own text does not say why
            reply["evalue"] = f"a cell is interrupted after {self.timeout} s"
        return cut_to(f"{reply['ename']}: {reply['evalue']}", 200) if reply else ""


class Sitting:
    """One run of a hand-in, which fills in its verdicts and notes."""

    def __init__(self, hand_in: HandIn) -> None:
        self._hand_in = hand_in
        self._place = "the start of the kernel"
        # Without folders to search, only the kernel of this Python is found.
        self._kernel = AsyncKernelManager(kernel_spec_manager=KernelSpecManager(kernel_dirs=[]))
        self._client = _Client(new_notebook(), km=self._kernel, allow_errors=True, interrupt_on_timeout=True)

    async def run(self, seconds: float) -> None:
        """Run the steps for at most `seconds`. No process is left, also if this is cancelled."""
        self._client.timeout = ceil(seconds / 2)  # so that the exercises after an endless loop are checked too
        with TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
            # This is a task of its own, because nbclient takes a cancellation for the death of the kernel.
            work = asyncio.create_task(self._try_steps(Path(scratch)))
            try:
                await asyncio.wait([work], timeout=seconds)
                trouble = work.result() if work.done() else f"the --timeout of {seconds} s ran out"
                if trouble:
                    self._hand_in.notes.insert(0, f"{trouble} in {self._place}")
            finally:
                work.cancel()
                await self._kill()
                await asyncio.gather(work, return_exceptions=True)

    async def _try_steps(self, scratch: Path) -> str:
        """Run the steps. Returns why they have ended early, or ""."""
        try:
            await self._run_steps(scratch)
        except DeadKernelError:
            return "the kernel died"
        except Exception as error:  # one notebook must not end the marking of the others
            return f"stopped by {error!r}"
        return ""

    async def _run_steps(self, scratch: Path) -> None:
        (scratch / "work").mkdir()
        environment = os.environ | {"TMPDIR": str(scratch), "IPYTHONDIR": str(scratch)}
        await self._client.async_start_new_kernel(
            cwd=str(scratch / "work"), env=environment, stdout=DEVNULL, stderr=DEVNULL
        )
        await self._client.async_start_new_kernel_client()
        await self._client.error_of(_PREPARE)
        verdicts = self._hand_in.verdicts
        for step in self._hand_in.steps:
            self._place = step.place
            if step.exercise is None:
                if error := await self._client.error_of(step.code):
                    self._hand_in.notes.append(f"{step.place} raised {error}")
            elif verdicts[step.exercise] != Verdict(True):
                verdict = await self._check(step, scratch / "verdicts.json")
                if verdict.is_solved or verdicts[step.exercise] is None:  # later cells may have reused its names
                    verdicts[step.exercise] = verdict

    async def _check(self, step: CellToRun, file: Path) -> Verdict:
        for code in (_BEFORE_CHECK, step.code, _AFTER_CHECK.format(file=str(file))):
            if error := await self._client.error_of(code):
                return Verdict(False, f"It raised {error}")
        written = json.loads(file.read_bytes())  # noqa: ASYNC240 - it is a small local file
        return min((Verdict(*each) for each in written), default=Verdict(False, "The check gave no verdict."))

    async def _kill(self) -> None:
        if self._kernel.has_kernel:
            # Jupyter kills the kernel's process group, which some children may have left.
            children = []
            with suppress(psutil.Error):
                children = psutil.Process(cast("Any", self._kernel.provisioner).pid).children(recursive=True)
            for child in children:
                with suppress(psutil.Error):
                    child.kill()
            await self._kernel.shutdown_kernel(now=True)
        if self._client.kc is not None:
            self._client.kc.stop_channels()
